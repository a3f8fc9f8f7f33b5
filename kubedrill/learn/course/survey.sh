# Prints what works in a cluster, one line each: PART|SUBJECT|WORDS. regressions.py compares two such surveys.
# What does not respond gets no line: it may still be restarting after a right repair.
set +e
k="kubectl --request-timeout=5s"

# ask SERVER SUBJECT DIG-ARGUMENT...
ask() {
    server=$1 subject=$2
    shift 2
    answer=$(dig +short +time=1 +tries=1 "@$server" "$@") && echo "dns|$subject|$(echo $answer)"
}
# count_forwarded SERVER: CoreDNS counts each attempt, even if no name server outside responds.
count_forwarded() {
    curl --silent --noproxy '*' --max-time 2 "http://$1:9153/metrics" |
        awk '/^coredns_(proxy|forward)_conn_cache_(hits|misses)_total/ { sum += $NF } END { print sum + 0 }'
}
survey_coredns() {
    ask "$1" "the address of the Service kubernetes" kubernetes.default.svc.cluster.local || return
    ask "$1" "the SRV record of the Service kubernetes" SRV _https._tcp.kubernetes.default.svc.cluster.local
    ask "$1" "the reverse lookup of the Service kubernetes" -x "$api"
    ask "$1" "the address of 10-0-0-7.default.pod.cluster.local" 10-0-0-7.default.pod.cluster.local
    ask "$1" "the address of host.kubedrill.internal" host.kubedrill.internal
    case $1 in *:*) host="[$1]" ;; *) host=$1 ;; esac
    before=$(count_forwarded "$host")
    dig +time=1 +tries=1 "@$1" "outside-$(date +%s%N).example" >/dev/null
    [ "$(count_forwarded "$host")" -gt "$before" ] && forwards=forwarded || forwards=
    echo "dns|a query for a name outside the cluster, as the metrics of CoreDNS count it|$forwards"
}
# survey_kubelet NODE
survey_kubelet() {
    $k get --raw "/api/v1/nodes/$1/proxy/configz" | jq -r --arg node "$1" '.kubeletconfig
        | {clusterDNS: (.clusterDNS // [] | join(" ")), clusterDomain, staticPodPath: (.staticPodPath // "" | rtrimstr("/")),
            "authorization.mode": .authorization.mode, "authentication.anonymous.enabled": (.authentication.anonymous.enabled | tostring)}
        | to_entries[] | "\($node)|\(.key) of the kubelet of \($node)|\(.value // "")"'
}
survey_control_plane() {
    $k --namespace kube-system get pods --selector tier=control-plane --output json | jq -r '.items[]
        | .metadata.name as $pod | (.spec.containers[0] | .command + .args) as $words
        | ("--controllers", "--enable-admission-plugins") as $flag
        | [$words[]? | select(startswith($flag + "=")) | ltrimstr($flag + "=")] | join(",") | split(",")
        | "control-plane|\($flag) of \($pod)|\(map(select(startswith("-") | not)) | join(" "))"'
    case $($k auth can-i list secrets --as nobody) in
    no*) echo "control-plane|a request for Secrets by a user without permissions|refused" ;;
    yes*) echo "control-plane|a request for Secrets by a user without permissions|allowed" ;;
    esac
    $k get deployments,daemonsets --all-namespaces --output json | jq -r '[.items[].metadata
        | select(.namespace != "shop" and .namespace != "default") | "\(.namespace)/\(.name)"]
        | "control-plane|the workloads of the cluster itself|\(join(" "))"'
}

survey_control_plane &
for node in $($k get nodes --output name); do survey_kubelet "${node#node/}" & done
api=$($k --namespace default get service kubernetes --output 'jsonpath={.spec.clusterIP}')
for server in $($k --namespace kube-system get endpointslices --selector k8s-app=kube-dns --output json |
    jq -r '.items[].endpoints[]? | select(.conditions.ready) | .addresses[0]'); do
    [ -z "$api" ] || survey_coredns "$server" &
done
wait
