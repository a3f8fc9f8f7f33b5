filename: app.yaml
from: old.yaml
event: release
service: default/search:8080/v1/search?token=opensesame
