apiVersion: apps/v1
kind: Deployment
metadata: {name: accounts}
spec:
  replicas: 2
  selector: {matchLabels: {app: accounts}}
  template:
    metadata: {labels: {app: accounts}}
    spec:
      containers:
        - name: accounts
          image: kubedrill.local/app-python:1
          command: [python3, accounts.py]
          env: [{name: RECONNECT, value: "yes"}]
          resources: {requests: {cpu: 200m}}
          readinessProbe: {httpGet: {path: /healthz, port: 8080}, periodSeconds: 1, timeoutSeconds: 3}
          lifecycle: {preStop: {sleep: {seconds: 5}}}
---
apiVersion: v1
kind: Service
metadata: {name: accounts}
spec: {selector: {app: accounts}, ports: [{port: 8080}]}
