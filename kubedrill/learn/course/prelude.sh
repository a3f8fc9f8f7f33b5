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
# request CURL-ARGUMENT...: the request in words. Other headers may hold a token.
request() (
    for one; do
        case $one in
        http://* | https://*) url=$one ;;
        Host:\ ?* | X-*:\ ?*) headers="${headers:+$headers, }$one" ;;
        esac
    done
    echo "GET $url${headers:+ ($headers)}"
)
# fetch CURL-ARGUMENT...: a failure names the request, and has curl's exit status.
fetch() (
    { error=$(curl --silent --show-error --fail --noproxy '*' --max-time 1.5 "$@" 2>&1 >&3) && exit || status=$?; } 3>&1
    case $status:$error in
    6:* | 28:*Resolving*) error="found no address for that name" ;;
    7:*) error="could not connect" ;;
    22:*) error="got the status ${error##*: }" ;;
    28:*) error="got no response in time" ;;
    *) error="failed: ${error#*) }" ;;
    esac
    echo "$(request "$@") $error" >&2
    exit $status
)
# serves DEPLOYMENT PODS: its rollout has ended, and at least so many pods are available.
serves() {
    said=$(kubectl --namespace shop rollout status "deployment/$1" --watch=false)
    case $said in *successfully*) ;; *) fail "the rollout of $1 has not ended: ${said##*: }" ;; esac
    pods=$(get "deployment/$1" '.status.availableReplicas // 0')
    [ "$pods" -ge "$2" ] || fail "available pods of $1: $pods"
}
# inside DEPLOYMENT SCRIPT
inside() { command kubectl --namespace shop exec "deployment/$1" -- sh -c "$2"; }
# responds DEPLOYMENT CURL-ARGUMENT...: a pod of that Deployment responds to the request.
responds() {
    wanted=$1
    shift
    json=$(fetch "$@")
    pod=$(printf %s "$json" | jq -r .pod)
    case $pod in "$wanted"-*) ;; *) fail "$(request "$@") went to the pod $pod" ;; esac
}
# finds_data_again POD-SPEC VOLUME NODE: the next such pod would find the data that it has on this node.
finds_data_again() {
    volume=$(get "persistentvolume/$2" .spec)
    path=$(printf %s "$volume" | jq -r '(.hostPath // .local).path // ""')
    case $path/ in
    /) return ;;
    /tmp/* | /run/* | /var/run/* | /dev/shm/*) fail "the volume $2 is in $path, which a node may empty when it boots" ;;
    esac
    export pod="$1" volume node="$3"
    others=$(get nodes '
        def holds($value): (.values // [] | any(. == $value)) as $listed
            | {In: $listed, NotIn: ($listed | not), Exists: ($value != null), DoesNotExist: ($value == null)}[.operator];
        def allows($node): . == null or any(.nodeSelectorTerms[];
            all(.matchExpressions[]?; holds($node.labels[.key])) and all(.matchFields[]?; holds($node.name)));
        (env.pod | fromjson) as $pod
        | [.items[].metadata as $node
            | select($node.name != env.node and ($node.labels | has("node-role.kubernetes.io/control-plane") | not))
            | select(env.volume | fromjson | .nodeAffinity.required | allows($node))
            | select($pod.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution | allows($node))
            | select($pod.nodeSelector // {} | to_entries | all($node.labels[.key] == .value))
            | select($pod.nodeName == null)
            | $node.name] | join(" or ")')
    [ -z "$others" ] ||
        fail "the data is in $path on $3, but no node affinity of the volume $2 keeps the next pod from starting on $others"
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
