# One pod that takes a while to listen, and that ends at once.
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
        - name: web
          image: kubedrill.local/hello:1
          command: [sh, -c, "sleep 3; exec hello"]
          env: [{name: HELLO_LINGER, value: 0s}]
          ports: [{containerPort: 8080}]
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports: [{port: 80, targetPort: 8080}]
