apiVersion: apps/v1
kind: Deployment
metadata: {name: gallery}
spec:
  replicas: 1
  selector: {matchLabels: {app: gallery}}
  template:
    metadata: {labels: {app: gallery}}
    spec:
      containers:
        - name: gallery
          image: kubedrill.local/app-ruby:1
          command: [ruby, gallery.rb]
          resources: {requests: {cpu: 200m}}
          readinessProbe: {httpGet: {path: /warm, port: 8080}, periodSeconds: 1, timeoutSeconds: 3}
          lifecycle: {preStop: {sleep: {seconds: 5}}}
---
apiVersion: v1
kind: Service
metadata: {name: gallery}
spec: {selector: {app: gallery}, ports: [{port: 8080}]}
