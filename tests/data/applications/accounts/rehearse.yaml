filename: [app.yaml, ../redis.yaml]
event: dependency
service: default/accounts:8080/balance
timeout: 40s
