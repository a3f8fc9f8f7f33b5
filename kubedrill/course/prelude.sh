# Functions for the checks of labs, and for their `then`. A failed check shows its last line.
set -e
kubectl() { command kubectl --request-timeout="${patience:-3}s" "$@"; }
fail() { echo "$*" >&2; exit 1; }
# is LABEL SEEN WANTED
is() { [ "$2" = "$3" ] || { echo "$1: ${2:-none}"; exit 1; }; }
# get 'KIND/NAME [FLAGS]' JQ: a part of objects in the namespace shop. `listed` gives "none" for an empty array.
get() {
    json=$(kubectl --namespace shop get $1 --output json) || exit 1
    printf %s "$json" | jq -r 'def listed: map(tostring) | join(", ") | if . == "" then "none" else . end; '"$2"
}
fetch() { curl --silent --show-error --fail --noproxy '*' --max-time 1.5 "$@"; }
# serves DEPLOYMENT PODS: its rollout has ended, and at least so many pods are available.
serves() {
    said=$(kubectl --namespace shop rollout status "deployment/$1" --watch=false)
    case $said in *successfully*) ;; *) fail "${said##*: }" ;; esac
    pods=$(get "deployment/$1" '.status.availableReplicas // 0')
    [ "$pods" -ge "$2" ] || fail "availableReplicas: $pods"
}
# inside DEPLOYMENT SCRIPT
inside() { command kubectl --namespace shop exec "deployment/$1" -- sh -c "$2"; }
# responds DEPLOYMENT CURL-ARGUMENT...: a pod of that Deployment responds to the request.
responds() {
    wanted=$1
    shift
    json=$(fetch "$@")
    pod=$(printf %s "$json" | jq -r .pod)
    case $pod in "$wanted"-*) ;; *) fail "pod: $pod" ;; esac
}
# deploy NAME...: Deployments of one web server on port 8080.
deploy() { for one; do kubectl --namespace shop create deployment "$one" --image=kubedrill.local/hello:1 --port=8080; done; }
# expose DEPLOYMENT...: Services on port 80.
expose() { for one; do kubectl --namespace shop expose deployment "$one" --port=80 --target-port=8080; done; }
# started DEPLOYMENT...
started() { for one; do command kubectl --namespace shop rollout status "deployment/$one" --timeout=150s; done; }
# unready NODE: what the control plane would write 50 s after the node's kubelet has ended.
unready() {
    kubectl patch node "$1" --subresource=status --patch '{"status": {"conditions": [{"type": "Ready",
        "status": "Unknown", "reason": "NodeStatusUnknown", "message": "Kubelet stopped posting node status."}]}}'
}
