# One member of etcd, without a volume.
apiVersion: apps/v1
kind: Deployment
metadata: {name: etcd}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: etcd}}
  template:
    metadata: {labels: {app: etcd}}
    spec:
      containers:
        - name: etcd
          image: registry.k8s.io/etcd:3.5.30
          command:
            - etcd
            - --data-dir=/data
            - --listen-client-urls=http://0.0.0.0:2379
            - --advertise-client-urls=http://etcd:2379
          ports: [{containerPort: 2379}]
          readinessProbe:
            httpGet: {path: /health, port: 2379}
            initialDelaySeconds: 3
            periodSeconds: 1
---
apiVersion: v1
kind: Service
metadata: {name: etcd}
spec:
  selector: {app: etcd}
  ports: [{name: client, port: 2379}]
