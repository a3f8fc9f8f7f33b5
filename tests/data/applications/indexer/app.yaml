apiVersion: apps/v1
kind: Deployment
metadata: {name: indexer}
spec:
  replicas: 2
  selector: {matchLabels: {app: indexer}}
  template:
    metadata: {labels: {app: indexer}}
    spec:
      volumes: [{name: state, emptyDir: {}}]
      containers:
        - name: indexer
          image: kubedrill.local/app-python:1
          command: [python3, indexer.py]
          env: [{name: FIRST_BATCH_MIB, value: "1"}]
          resources: {requests: {cpu: 200m}, limits: {memory: 64Mi}}
          volumeMounts: [{name: state, mountPath: /state}]
          readinessProbe: {exec: {command: [test, -e, /tmp/ready]}, periodSeconds: 1, timeoutSeconds: 3}
