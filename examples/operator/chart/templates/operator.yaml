apiVersion: v1
kind: ServiceAccount
metadata: {name: mirror}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: mirror}
rules:
  - {apiGroups: [""], resources: [configmaps, events], verbs: [get, list, watch, create, update, patch]}
  - {apiGroups: [""], resources: [namespaces], verbs: [list, watch]}
  - {apiGroups: [apiextensions.k8s.io], resources: [customresourcedefinitions], verbs: [list, watch]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, create, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: mirror}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: mirror}
subjects:
  - {kind: ServiceAccount, name: mirror, namespace: {{ .Release.Namespace }}}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: sample
  labels: {mirror: "yes"}
data: {word: first}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: mirror}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: {app: mirror}
  template:
    metadata:
      labels: {app: mirror}
    spec:
      serviceAccountName: mirror
      terminationGracePeriodSeconds: 5
      containers:
        - name: mirror
          image: {{ .Values.image }}
          args: {{ toJson .Values.args }}
          resources:
            requests: {cpu: 50m}
