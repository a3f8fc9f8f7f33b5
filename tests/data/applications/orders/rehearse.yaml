filename: app.yaml
event: rollout
service: 'POST default/orders:8080/orders {"item": "tea"}'
