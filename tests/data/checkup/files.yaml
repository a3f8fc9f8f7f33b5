# Manifests that trigger each rule that applies to files.
---
# One bare pod, without a namespace.
apiVersion: v1
kind: Service
metadata: {name: cart}
spec:
  selector: {app: cart}
  ports:
  - {port: 80, targetPort: 8080}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cart}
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
# Source: shop/templates/web.yaml
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop, annotations: {kubedrill.io/allow: 'never-evicted,all-at-once'}}
spec:
  replicas: 3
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
            sleep: {seconds: 1}
        livenessProbe:
          httpGet: {port: 8080, path: /ready}
      terminationGracePeriodSeconds: 2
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
  minAvailable: 3
  selector:
    matchLabels: {app: web}
---
# An autoscaler that may leave one pod.
apiVersion: apps/v1
kind: Deployment
metadata: {name: search, namespace: shop, annotations: {kubedrill.io/allow: 'one-replica'}}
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
        lifecycle:
          preStop:
            sleep: {seconds: 5}
        livenessProbe:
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
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: search, namespace: shop}
spec:
  scaleTargetRef: {kind: Deployment, name: search}
  minReplicas: 1
  maxReplicas: 1
---
# Two separate stores in one zone, with two budgets.
apiVersion: apps/v1
kind: Deployment
metadata: {name: sessions, namespace: shop}
spec:
  replicas: 2
  selector:
    matchLabels: {app: sessions}
  template:
    metadata:
      labels: {app: sessions}
    spec:
      containers:
      - name: app
        image: redis:8
        ports:
        - {containerPort: 8080}
        readinessProbe:
          httpGet: {port: 8080, path: /ready}
        lifecycle:
          preStop:
            sleep: {seconds: 5}
      nodeSelector: {topology.kubernetes.io/zone: a}
---
apiVersion: v1
kind: Service
metadata: {name: sessions, namespace: shop}
spec:
  selector: {app: sessions}
  ports:
  - {port: 80, targetPort: 8080}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: sessions, namespace: shop}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: sessions}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: stores, namespace: shop}
spec:
  minAvailable: 1
  selector:
    matchLabels: {app: sessions}
---
# One pod with a disk, and an accepted finding.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: files
  namespace: shop
  annotations: {kubedrill.io/accept: 'no-readiness, one-nod'}
spec:
  replicas: 1
  selector:
    matchLabels: {app: files}
  template:
    metadata:
      labels: {app: files}
    spec:
      containers:
      - name: app
        image: app:1
        ports:
        - {containerPort: 8080}
      volumes:
      - name: data
        persistentVolumeClaim: {claimName: files}
---
apiVersion: v1
kind: Service
metadata: {name: files, namespace: shop}
spec:
  selector: {app: files}
  ports:
  - {port: 80, targetPort: 8080}
---
# Names that lead nowhere.
apiVersion: v1
kind: Service
metadata: {name: mail, namespace: shop}
spec:
  selector: {app: mail}
  ports:
  - {port: 80, targetPort: 8080}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop, namespace: shop}
spec:
  defaultBackend:
    service:
      name: wbe
      port: {number: 80}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: ledger, namespace: shop}
spec:
  replicas: 1
  serviceName: ledger
  selector:
    matchLabels: {app: ledger}
  template:
    metadata:
      labels: {app: ledger}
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
# A Service only for metrics.
apiVersion: apps/v1
kind: Deployment
metadata: {name: worker, namespace: shop}
spec:
  replicas: 1
  selector:
    matchLabels: {app: worker}
  template:
    metadata:
      labels: {app: worker}
    spec:
      containers:
      - name: app
        image: app:1
        ports:
        - {containerPort: 8080}
---
apiVersion: v1
kind: Service
metadata: {name: worker, namespace: shop}
spec:
  selector: {app: worker}
  ports:
  - {name: metrics, port: 8080}
---
# Defined twice, with a field that does not exist, and a spread of other pods.
apiVersion: v1
kind: Service
metadata: {name: relay, namespace: shop}
spec: {selector: {app: relay}, ports: [{port: 25, targetPort: 2525}]}
---
apiVersion: v1
kind: Service
metadata: {name: relay, namespace: shop}
spec: {selector: {app: relay}, ports: [{port: 25, target: 2525}]}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: relay
  namespace: shop
  annotations: {kubedrill.io/allow: one-replica}
spec:
  selector: {matchLabels: {app: relay}}
  template:
    metadata: {labels: {app: relay}}
    spec:
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway}
      containers:
      - {name: app, image: relay, ports: [{containerPort: 2525}], readinessProbe: {tcpSocket: {port: 2525}}}
---
apiVersion: v1
kind: Secret
metadata: {name: login, namespace: shop}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: migrate
  namespace: shop
  annotations: {helm.sh/hook: pre-install}
spec:
  template:
    spec:
      restartPolicy: Never
      containers: [{name: migrate, image: migrate, envFrom: [{secretRef: {name: login}}]}]
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: queues
  namespace: shop
  annotations: {helm.sh/hook: pre-install, helm.sh/hook-delete-policy: hook-succeeded}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: packer
  namespace: shop
  labels: {helm.sh/chart: shop-1.2.0}
spec:
  selector:
    matchLabels: {helm.sh/chart: shop-1.2.0}
  template:
    metadata:
      labels: {helm.sh/chart: shop-1.2.0}
    spec:
      containers: [{name: packer, image: packer, envFrom: [{configMapRef: {name: queues}}]}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: policy}
webhooks:
  - name: pods.shop.example
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: {service: {namespace: shop, name: web}}
    rules: [{operations: [CREATE], apiGroups: [""], apiVersions: [v1], resources: [pods]}]
---
# A pod that tolerates everything, needs a missing key, and has a policy for the Service's port.
apiVersion: apps/v1
kind: Deployment
metadata: {name: meter, namespace: shop}
spec:
  selector:
    matchLabels: {app: meter}
  template:
    metadata:
      labels: {app: meter}
    spec:
      tolerations: [{operator: Exists}]
      containers:
      - name: meter
        image: meter
        env: [{name: UNIT, valueFrom: {configMapKeyRef: {name: meter, key: unit}}}]
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: meter, namespace: shop}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: search, namespace: shop}
spec:
  podSelector: {matchLabels: {app: search}}
  ingress: [{ports: [{port: 80}]}]
