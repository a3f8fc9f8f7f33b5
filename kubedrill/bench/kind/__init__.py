"""Run kind (https://kind.sigs.k8s.io) with kubedrill's binaries, for `kubedrill bench --peer kind`.

kind is built from its Go module. Its node image is built from files of that module (read from the
module cache, never copied into this repository), and from the same binaries and images that
kubedrill's nodes have. So the benchmark compares two ways to bring up the same Kubernetes. With its
published images, kind would also have other binaries and another network plugin.

This kind differs from the one that users get in two points, both in kind's favour: flannel is
applied as soon as the API responds (kind's own network waits for the end of `kubeadm init`), and no
image is pulled or loaded.

If kind cannot run on this machine as it is, these workarounds are applied where necessary, and the
benchmark's result lists them:
- A Docker daemon that lacks a capability refuses --privileged. A script named `docker`, first in
  kind's PATH, then replaces that flag with the flags of kubedrill's nodes. In kind's nodes, cgroups
  are remounted as writable, /dev/kmsg is a link to /dev/null, and without SYS_RESOURCE containerd
  does not adjust OOM scores (see images/kind/kubedrill-help).
- kind runs Envoy in front of several control planes. If Envoy's image is not available, HAProxy
  runs under that image's name.
- Under cgroup v1, the kubelet is configured to start anyway.
"""
