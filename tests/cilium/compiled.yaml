# Values for the image of build.sh, which has neither Envoy, Hubble nor the health checker.
image: {override: "cilium.local/cilium:1.20.6", pullPolicy: Never}
operator:
  image: {override: "cilium.local/cilium:1.20.6", pullPolicy: Never}
ipam: {mode: kubernetes}
l7Proxy: false
envoy: {enabled: false}
hubble: {enabled: false}
healthChecking: false
endpointHealthChecking: {enabled: false}
# Without SYS_RESOURCE and SYS_MODULE, which Docker cannot give on every host.
securityContext:
  capabilities:
    ciliumAgent: [CHOWN, KILL, NET_ADMIN, NET_RAW, IPC_LOCK, SYS_ADMIN, DAC_OVERRIDE, FOWNER, SETGID, SETUID, SYSLOG]
    cleanCiliumState: [NET_ADMIN, SYS_ADMIN]
