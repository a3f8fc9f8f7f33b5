filename: app.yaml
event: rollout
slow: default/reports:8080/export
