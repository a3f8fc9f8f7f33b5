# The test adds the Secret `guard`, with the program, its certificate and its configuration.
apiVersion: apps/v1
kind: Deployment
metadata: {name: guard, namespace: shop}
spec:
  replicas: 2
  selector: {matchLabels: {app: guard}}
  template:
    metadata: {labels: {app: guard}}
    spec:
      containers:
        - name: guard
          image: kubedrill.local/app-python:1
          command: [python3, /guard/guard.py]
          ports: [{containerPort: 8443}]
          readinessProbe: {exec: {command: [test, -e, /tmp/ready]}, periodSeconds: 1, timeoutSeconds: 3}
          volumeMounts: [{name: guard, mountPath: /guard}]
      terminationGracePeriodSeconds: 2
      volumes: [{name: guard, secret: {secretName: guard}}]
---
apiVersion: v1
kind: Service
metadata: {name: guard, namespace: shop}
spec:
  selector: {app: guard}
  publishNotReadyAddresses: true
  ports: [{port: 443, targetPort: 8443}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: guard}
rules: [{apiGroups: [admissionregistration.k8s.io], resources: [validatingwebhookconfigurations], verbs: [create]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: guard}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: guard}
subjects: [{kind: ServiceAccount, name: default, namespace: shop}]
