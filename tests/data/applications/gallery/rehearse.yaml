filename: app.yaml
event: rollout
service: default/gallery:8080/pictures
