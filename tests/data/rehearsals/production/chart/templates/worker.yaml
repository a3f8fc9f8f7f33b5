apiVersion: apps/v1
kind: StatefulSet
metadata: {name: worker}
spec:
  selector: {matchLabels: {app: worker}}
  template:
    metadata: {labels: {app: worker}}
    spec:
      nodeSelector: {cloud.example/pool: batch, topology.kubernetes.io/zone: eu-west-1a}
      containers:
        - name: worker
          image: kubedrill.local/hello:1
          env: [{name: HELLO_LINGER, value: 0s}]
          volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {storageClassName: gp3, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
