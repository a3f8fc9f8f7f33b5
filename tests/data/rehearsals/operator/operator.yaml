# The smallest operator: for the Site `blog`, it keeps one pod and a Service.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sites.shop.example}
spec:
  group: shop.example
  scope: Namespaced
  names: {kind: Site, plural: sites}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: operator}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: operator}
rules:
  - {apiGroups: [""], resources: [pods, services], verbs: [create]}
  - {apiGroups: [shop.example], resources: [sites], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: operator}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: operator}
subjects: [{kind: ServiceAccount, name: operator}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: operator}
spec:
  selector: {matchLabels: {app: operator}}
  template:
    metadata: {labels: {app: operator}}
    spec:
      serviceAccountName: operator
      terminationGracePeriodSeconds: 0
      containers:
        - name: operator
          image: kubedrill.local/hello:1
          command:
            - sh
            - -c
            - |
              read -r token </var/run/secrets/kubernetes.io/serviceaccount/token
              api() { path=$1; shift; curl -ksf -A operator -H "Authorization: Bearer $token" -H "Content-Type: application/yaml" "https://kubernetes.default/$path" "$@"; }
              while sleep 2; do
                site=`api apis/shop.example/v1/namespaces/default/sites/blog` || continue
                uid=${site#*\"uid\":\"}; uid=${uid%%\"*}
                about="metadata: {name: blog, labels: {app: blog}, ownerReferences: [{apiVersion: shop.example/v1, kind: Site, name: blog, uid: $uid, controller: true}]}"
                api api/v1/namespaces/default/services -d "{apiVersion: v1, kind: Service, $about, spec: {selector: {app: blog}, ports: [{port: 8080}]}}"
                api api/v1/namespaces/default/pods -d "{apiVersion: v1, kind: Pod, $about, spec: {terminationGracePeriodSeconds: 1, containers: [{name: blog, image: 'kubedrill.local/hello:1'}]}}"
              done
