apiVersion: batch/v1
kind: Job
metadata:
  name: migrate
  annotations: {helm.sh/hook: pre-install}
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 600
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: migrate
          image: kubedrill.local/hello:1
          command: [sh, -c, {{ .Values.migration | quote }}]
          envFrom: [{secretRef: {name: login}}]
