// Command network-policies enforces the NetworkPolicies of a cluster for the pods of its node.
//
// kube-network-policies judges the first packet of each connection. Rules of iptables queue these packets for the whole
// subnet of the pods. The library's own rules (nftables) are not used: they cover a pod only once the API knows its
// address, so its first connections pass.
package main

import (
	"context"
	"flag"
	"log"
	"os/signal"
	"strings"
	"syscall"

	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"sigs.k8s.io/kube-network-policies/pkg/networkpolicy"
)

func main() {
	node := flag.String("node", "", "the `name` of this node")
	pods := flag.String("pod-subnet", "", "the `subnets` of all pods, one of each IP family: 10.244.0.0/16,fd00::/56")
	health := flag.String("health", "127.0.0.1:0", "the `address` that takes connections once policies are enforced")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *node, *pods, *health); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, node, pods, health string) error {
	config, err := rest.InClusterConfig()
	if err != nil {
		return err
	}
	config.ContentType = "application/vnd.kubernetes.protobuf"
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	factory := informers.NewSharedInformerFactory(client, 0)
	policies := factory.Networking().V1().NetworkPolicies()
	namespaces, all := factory.Core().V1().Namespaces(), factory.Core().V1().Pods()
	controller, err := networkpolicy.NewController(
		client,
		policies,
		namespaces,
		all,
		nil, nil, nil, nil, // AdminNetworkPolicies
		networkpolicy.Config{NodeName: node},
	)
	if err != nil {
		return err
	}
	factory.Start(ctx.Done())
	go followRuntime(ctx, controller)
	// An earlier process may have left its rules. They stay until this one knows all policies.
	if !cache.WaitForCacheSync(
		ctx.Done(), policies.Informer().HasSynced, namespaces.Informer().HasSynced, all.Informer().HasSynced,
	) {
		return nil
	}
	if err := judge(ctx, controller); err != nil {
		return err
	}
	return queueByIptables(ctx, policies.Informer(), strings.Split(pods, ","), func() { go answer(health) })
}
