filename: app.yaml
event: drain
service: default/sessions:8080/session
