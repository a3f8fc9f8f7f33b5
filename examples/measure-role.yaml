# The least that `kubedrill measure` needs, once an administrator has created the namespace
# kubedrill. The rules for Secrets are only for a --service whose request may hold a token: one with
# a header, a query, or a path other than the usual ones of health checks.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: kubedrill, namespace: kubedrill}
rules:
- apiGroups: ["", apps]
  resources: [pods, pods/log, configmaps, services, deployments]
  verbs: [get, list, watch, create, update, patch, delete]
- {apiGroups: [""], resources: [events], verbs: [list]}     # they tell why pods are refused
- {apiGroups: [""], resources: [secrets], verbs: [create]}  # for headers and tokens of --service
- {apiGroups: [""], resources: [secrets], resourceNames: [probe-requests], verbs: [get, patch, delete]}
