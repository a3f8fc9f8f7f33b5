filename: app.yaml
needs: ../redis.yaml
event: rollout
