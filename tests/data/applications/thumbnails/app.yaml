apiVersion: apps/v1
kind: Deployment
metadata: {name: thumbnails}
spec:
  replicas: 2
  selector: {matchLabels: {app: thumbnails}}
  template:
    metadata: {labels: {app: thumbnails}}
    spec:
      containers:
        - name: thumbnails
          image: kubedrill.local/app-ruby:1
          command: [ruby, thumbnails.rb]
          env: [{name: ON_SIGTERM, value: "finish"}]
          resources: {requests: {cpu: 200m}}
          readinessProbe: {exec: {command: [test, -e, /tmp/ready]}, periodSeconds: 1, timeoutSeconds: 3}
