apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: self-hosted-kube-scheduler
  namespace: kube-system
  labels:
    kubedrill.local/selfhosted: kube-scheduler
    tier: control-plane
spec:
  selector:
    matchLabels:
      kubedrill.local/selfhosted: kube-scheduler
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      labels:
        kubedrill.local/selfhosted: kube-scheduler
        tier: control-plane
    spec:
      containers:
      - command:
        - kube-scheduler
        - --authentication-kubeconfig=/etc/kubernetes/scheduler.conf
        - --authorization-kubeconfig=/etc/kubernetes/scheduler.conf
        - --bind-address=127.0.0.1
        - --kubeconfig=/etc/kubernetes/scheduler.conf
        - --leader-elect=true
        - --permit-port-sharing=true
        image: registry.k8s.io/kube-scheduler:v1.37.2
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 8
          httpGet:
            host: 127.0.0.1
            path: /livez
            port: 10259
            scheme: HTTPS
          initialDelaySeconds: 10
          periodSeconds: 10
          timeoutSeconds: 15
        name: kube-scheduler
        readinessProbe:
          failureThreshold: 3
          httpGet:
            host: 127.0.0.1
            path: /readyz
            port: 10259
            scheme: HTTPS
          periodSeconds: 1
          timeoutSeconds: 15
        resources:
          requests:
            cpu: 100m
        startupProbe:
          failureThreshold: 240
          httpGet:
            host: 127.0.0.1
            path: /livez
            port: 10259
            scheme: HTTPS
          initialDelaySeconds: 0
          periodSeconds: 1
          timeoutSeconds: 15
        volumeMounts:
        - mountPath: /etc/kubernetes/scheduler.conf
          name: kubeconfig
          readOnly: true
        env:
        - name: HOST_IP
          valueFrom:
            fieldRef:
              fieldPath: status.hostIP
      hostNetwork: true
      priorityClassName: system-node-critical
      securityContext:
        seccompProfile:
          type: RuntimeDefault
      volumes:
      - hostPath:
          path: /etc/kubernetes/scheduler.conf
          type: FileOrCreate
        name: kubeconfig
      nodeSelector:
        node-role.kubernetes.io/control-plane: ''
        kubedrill.local/selfhosted-kube-scheduler: ''
      tolerations:
      - operator: Exists
      terminationGracePeriodSeconds: 5
      automountServiceAccountToken: false
      readinessGates:
      - conditionType: kubedrill.local/serves
