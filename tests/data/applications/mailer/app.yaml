apiVersion: apps/v1
kind: Deployment
metadata: {name: mailer}
spec:
  replicas: 2
  selector: {matchLabels: {app: mailer}}
  template:
    metadata: {labels: {app: mailer}}
    spec:
      terminationGracePeriodSeconds: 8
      containers:
        - name: mailer
          image: kubedrill.local/app-python:1
          command: [sh, -c, "exec python3 mailer.py"]
          resources: {requests: {cpu: 200m}}
          readinessProbe: {exec: {command: [test, -e, /tmp/ready]}, periodSeconds: 1, timeoutSeconds: 3}
