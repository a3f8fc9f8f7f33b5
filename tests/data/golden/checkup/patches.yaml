# Written by kubedrill checkup.
# It has only the fields that change. The lines with $patch make `kubectl apply` leave all other fields alone.
# Copy the fields, but not these lines, into your own manifests.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: cart
  namespace: shop
  $patch: delete
spec:
  minReplicas: 2
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cart
  namespace: shop
  $patch: delete
spec:
  $patch: replace
  template:
    spec:
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app: cart
        matchLabelKeys:
        - pod-template-hash
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app: cart
        matchLabelKeys:
        - pod-template-hash
      containers:
      - name: app
        readinessProbe:
          tcpSocket:
            port: 8080
          periodSeconds: 1
        lifecycle:
          preStop:
            sleep:
              seconds: 5
      terminationGracePeriodSeconds: 35
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: web
  namespace: shop
  $patch: delete
spec:
  minAvailable: 1
  selector:
    matchLabels:
      app: web
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cart
  namespace: shop
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app: cart
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  namespace: shop
  $patch: delete
spec:
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  template:
    spec:
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app: web
        matchLabelKeys:
        - pod-template-hash
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app: web
        matchLabelKeys:
        - pod-template-hash
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: proxy
  namespace: shop
  $patch: delete
spec:
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 1
      maxSurge: 0
