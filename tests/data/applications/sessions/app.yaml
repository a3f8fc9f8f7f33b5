apiVersion: apps/v1
kind: Deployment
metadata: {name: sessions}
spec:
  replicas: 2
  selector: {matchLabels: {app: sessions}}
  template:
    metadata: {labels: {app: sessions}}
    spec:
      containers:
        - name: sessions
          image: kubedrill.local/app-node:1
          command: [node, sessions.js]
          resources: {requests: {cpu: 200m}}
          readinessProbe: {httpGet: {path: /healthz, port: 8080}, periodSeconds: 1, timeoutSeconds: 3}
          lifecycle: {preStop: {sleep: {seconds: 5}}}
---
apiVersion: v1
kind: Service
metadata: {name: sessions}
spec: {selector: {app: sessions}, ports: [{port: 8080}]}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: sessions}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: sessions}}}
