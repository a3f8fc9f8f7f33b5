# Objects as the API returns them, which trigger the rules that need pods and nodes.
---
# Three nodes in two zones.
kind: Node
metadata:
  name: a
  labels: {kubernetes.io/hostname: a, topology.kubernetes.io/zone: x}
status:
  conditions:
  - {type: Ready, status: 'True'}
---
kind: Node
metadata:
  name: b
  labels: {kubernetes.io/hostname: b, topology.kubernetes.io/zone: x}
status:
  conditions:
  - {type: Ready, status: 'True'}
---
kind: Node
metadata:
  name: c
  labels: {kubernetes.io/hostname: c, topology.kubernetes.io/zone: y}
status:
  conditions:
  - {type: Ready, status: 'True'}
---
# One bare pod, whose autoscaler and manifest both set its replicas.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cart
  namespace: shop
  annotations: {kubectl.kubernetes.io/last-applied-configuration: '{"spec":{"replicas":1}}', kubedrill.io/allow: one-replica}
spec:
  replicas: 1
  selector:
    matchLabels: {app: cart}
  template:
    metadata:
      labels: {app: cart}
    spec:
      containers:
      - name: app
        image: app:1
        ports:
        - {containerPort: 8080}
---
apiVersion: v1
kind: Service
metadata: {name: cart, namespace: shop}
spec:
  selector: {app: cart}
  ports:
  - {port: 80, targetPort: 8080}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: cart, namespace: shop}
spec:
  scaleTargetRef: {kind: Deployment, name: cart}
  minReplicas: 1
  maxReplicas: 4
---
kind: Pod
metadata:
  name: cart-a0
  namespace: shop
  labels: {app: cart}
  ownerReferences:
  - {kind: ReplicaSet, name: cart-7f}
spec: {nodeName: a}
status:
  conditions:
  - {type: Ready, status: 'True'}
---
# Two pods on one node, whose budget allows no eviction.
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop, annotations: {kubedrill.io/allow: 'never-evicted,all-at-once'}}
spec:
  replicas: 2
  strategy:
    rollingUpdate: {maxUnavailable: 100%}
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      containers:
      - name: app
        image: app:1
        ports:
        - {containerPort: 8080}
        readinessProbe:
          httpGet: {port: 8080, path: /ready}
        lifecycle:
          preStop:
            sleep: {seconds: 5}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec:
  selector: {app: web}
  ports:
  - {port: 80, targetPort: 8080}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: web, namespace: shop}
spec:
  minAvailable: 2
  selector:
    matchLabels: {app: web}
status: {expectedPods: 2, desiredHealthy: 2, disruptionsAllowed: 0, observedGeneration: 1}
---
kind: Pod
metadata:
  name: web-a0
  namespace: shop
  labels: {app: web}
  ownerReferences:
  - {kind: ReplicaSet, name: web-7f}
spec: {nodeName: a}
status:
  conditions:
  - {type: Ready, status: 'True'}
---
kind: Pod
metadata:
  name: web-a1
  namespace: shop
  labels: {app: web}
  ownerReferences:
  - {kind: ReplicaSet, name: web-7f}
spec: {nodeName: a}
status:
  conditions:
  - {type: Ready, status: 'True'}
---
# A release of Helm, with a pod that never got ready.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: search
  namespace: shop
  annotations: {meta.helm.sh/release-name: shop}
spec:
  replicas: 2
  selector:
    matchLabels: {app: search}
  template:
    metadata:
      labels: {app: search}
    spec:
      containers:
      - name: app
        image: app:1
        ports:
        - {containerPort: 8080}
        readinessProbe:
          httpGet: {port: 8080, path: /ready}
---
apiVersion: v1
kind: Service
metadata: {name: search, namespace: shop}
spec:
  selector: {app: search}
  ports:
  - {port: 80, targetPort: 8080}
---
kind: Pod
metadata:
  name: search-a0
  namespace: shop
  labels: {app: search}
  ownerReferences:
  - {kind: ReplicaSet, name: search-7f}
spec: {nodeName: a}
status:
  conditions:
  - {type: Ready, status: 'True'}
---
kind: Pod
metadata:
  name: search-b0
  namespace: shop
  creationTimestamp: '2001-01-01T00:00:00Z'
  labels: {app: search}
  ownerReferences:
  - {kind: ReplicaSet, name: search-7f}
spec: {nodeName: b}
status:
  conditions:
  - {type: PodScheduled, status: 'False', message: no free ports}
---
# A DaemonSet that is updated all at once.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: proxy, namespace: shop, annotations: {kubedrill.io/allow: 'all-at-once'}}
spec:
  updateStrategy:
    rollingUpdate: {maxUnavailable: 100%}
  selector:
    matchLabels: {app: proxy}
  template:
    metadata:
      labels: {app: proxy}
    spec:
      containers:
      - name: app
        image: app:1
        ports:
        - {containerPort: 8080}
        readinessProbe:
          httpGet: {port: 8080, path: /ready}
        lifecycle:
          preStop:
            sleep: {seconds: 5}
status: {desiredNumberScheduled: 2}
---
apiVersion: v1
kind: Service
metadata: {name: proxy, namespace: shop}
spec:
  selector: {app: proxy}
  ports:
  - {port: 80, targetPort: 8080}
---
kind: Pod
metadata:
  name: proxy-a0
  namespace: shop
  labels: {app: proxy}
  ownerReferences:
  - {kind: DaemonSet, name: proxy}
spec: {nodeName: a}
status:
  conditions:
  - {type: Ready, status: 'True'}
---
kind: Pod
metadata:
  name: proxy-c1
  namespace: shop
  labels: {app: proxy}
  ownerReferences:
  - {kind: DaemonSet, name: proxy}
spec: {nodeName: c}
status:
  conditions:
  - {type: Ready, status: 'True'}
