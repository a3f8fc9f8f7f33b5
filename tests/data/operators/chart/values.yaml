image: kubedrill.local/mirror-kopf-1-43-0:1
replicas: 1
args: []
