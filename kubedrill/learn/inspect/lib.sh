# Functions for node.sh and api.sh. Commands run at the same time; the output of each follows a line "MARK NAME".
set -u
umask 077
work=$(mktemp -d /run/kubedrill-anatomy.XXXXXX)
trap 'rm -rf "$work"' EXIT
# At normal priority, each of some hundred processes here would get as much CPU time as all pods of the node together,
# because they are in another cgroup. etcd would not answer, and would look unhealthy only because of this script.
renice -n 19 $$ >/dev/null
count=0
queue=()

# begin NAME: create the file of the next part
begin() {
    count=$((count + 1))
    out=$work/$(printf %04d $count).part
    echo "$mark $1" >"$out"
}

# part NAME COMMAND...: start a command in the background, and keep its output
part() {
    begin "$1"
    shift
    "$@" >>"$out" 2>/dev/null </dev/null &
}

# later NAME COMMAND...: the same, but start the command after all commands of `part` have ended
later() {
    begin "$1"
    shift
    queue+=("$(printf '%q ' "$@")>>$(printf %q "$out")")
}

finish() {
    wait
    for one in "${queue[@]}"; do
        eval "$one" 2>/dev/null </dev/null &
    done
    wait
    for one in "$work"/*.part; do
        cat "$one"
        echo
    done
    echo "$mark end"
}

# curl needs the administrator's certificate as files. Their directory is deleted when the script ends.
credentials=""
if [ -r /etc/kubernetes/admin.conf ]; then
    for field in client-certificate-data client-key-data; do
        sed -n "s/^ *$field: *//p" /etc/kubernetes/admin.conf | head -n 1 | base64 -d >"$work/$field"
    done
    credentials="--cert $work/client-certificate-data --key $work/client-key-data"
fi

# as KIND: print the header that asks a z-page for JSON (Kubernetes 1.36 and later; older versions only have text)
as() {
    echo "Accept: application/json;v=v1beta1;g=config.k8s.io;as=$1, application/json;v=v1alpha1;g=config.k8s.io;as=$1"
}

# get URL [CURL'S ARGUMENTS]: print the body, then a line "STATUS URL ERROR"; the status is 000 if nothing answers
get() {
    # shellcheck disable=SC2086
    curl -sk --connect-timeout 5 --max-time 15 $credentials -w '\n%{http_code} %{url_effective} %{errormsg}\n' "$@"
}

# metrics URL: print only the metrics that parse.py reads, since a component has megabytes of them
metrics() {
    get "$1" | grep -E '^[0-9]{3} http|^(kubernetes_feature_enabled|kubernetes_build_info|coredns_build_info|coredns_plugin_enabled|etcd_server_(feature_enabled|has_leader|is_leader|version))\{?'
}

# zpages PREFIX BASE PAGE...: read pages of a component: flagz, statusz, configz, metrics, or health pages
zpages() {
    prefix=$1 base=$2
    shift 2
    for page in "$@"; do
        case $page in
        flagz) later "$prefix flagz" get "$base/flagz" -H "$(as Flagz)" ;;
        statusz) later "$prefix statusz" get "$base/statusz" -H "$(as Statusz)" ;;
        configz) later "$prefix configz" get "$base/configz" ;;
        metrics) later "$prefix metrics" metrics "$base/metrics" ;;
        *) part "$prefix $page" get "$base/$page" ;;
        esac
    done
}
