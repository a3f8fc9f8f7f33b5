# Reads flannel's lease from the file $lease. Sets FLANNEL_MTU, and two texts for the CNI configuration:
# [[{"subnet": "$subnets"}]] are the ranges of host-local, and [{"dst": "$networks"}] its routes, one for each IP family.
. "$lease"
subnets= networks=
# host-local wants the network's address, and flannel's file has the gateway's.
if [ -n "${FLANNEL_SUBNET:-}" ]; then
    subnets=${FLANNEL_SUBNET%.*}.0/${FLANNEL_SUBNET#*/} networks=$FLANNEL_NETWORK
fi
if [ -n "${FLANNEL_IPV6_SUBNET:-}" ]; then
    [ -z "$subnets" ] || subnets=$subnets'"}], [{"subnet": "' networks=$networks'"}, {"dst": "'
    subnets=$subnets${FLANNEL_IPV6_SUBNET%:*}:/${FLANNEL_IPV6_SUBNET#*/} networks=$networks$FLANNEL_IPV6_NETWORK
fi
