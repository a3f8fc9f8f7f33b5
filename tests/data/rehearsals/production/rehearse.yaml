chart: chart
values: sound.yaml
needs: login.yaml
event: rollout
clients:
  - service: default/web
    image: kubedrill.local/hello:1
    secret: login
    command: |
      while sleep 0.2; do
        if [ -n "$PASSWORD" ] && curl -fsm 1 -o /dev/null http://web/; then echo ok; else echo fail; fi
      done
interval: 200ms
