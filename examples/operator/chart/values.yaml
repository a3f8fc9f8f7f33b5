image: mirror:1
replicas: 1
args: []
