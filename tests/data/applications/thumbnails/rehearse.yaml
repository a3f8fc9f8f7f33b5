filename: app.yaml
needs: ../redis.yaml
event: rollout
clients:
  - workload: default/thumbnails
    image: kubedrill.local/app-redis:1
    command: |
      submit() {
        for number in $(seq 100000); do
          redis-cli -h redis rpush jobs $1-$number >/dev/null
          if [ -n "$(redis-cli -h redis blpop $1-$number 4)" ]; then echo ok; else echo 'FAILURE: lost' >&2; fi
        done
      }
      for client in a b c d; do submit $client & done
      wait
