#!/bin/sh
# Start the controller $NAME. With the ending -cured, it follows kubedrill's advice.
cd /app || exit
java() { exec jre/bin/java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$@"; }
kopf() { PYTHONPATH="kopf==$1" exec python3 -m kopf run --standalone --quiet --namespace default on_kopf.py; }
case $NAME in
python*) PYTHONPATH=kubernetes==37.0.3 exec python3 official.py ;;
kopf-old*) kopf 1.43.0 ;;
kopf*) kopf 1.45.2 ;;
node*) exec node/bin/node mirror.mjs ;;
fabric8) java '.:kubernetes-client/*' Fabric8 ;;
fabric8-cured) java '.:kubernetes-client/*:kubernetes-httpclient-okhttp/*' Fabric8 ;;
java*) java '.:client-java/*' Official ;;
kube-rs*) exec ./mirror ;;
esac
