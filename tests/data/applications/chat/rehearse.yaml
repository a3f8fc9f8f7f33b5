filename: app.yaml
event: rollout
