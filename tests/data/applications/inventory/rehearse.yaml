filename: app.yaml
event: node-failure
service: default/inventory:8080/items
