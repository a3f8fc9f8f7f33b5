// An operator on controller-runtime that does what mirror.py does, with leader election.
package main

import (
	"context"
	"flag"
	"log"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log/zap"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

func main() {
	patient := flag.Bool("patient", false, "use OpenShift's lease times")
	flag.Parse()
	ctrl.SetLogger(zap.New())
	options := ctrl.Options{LeaderElection: true, LeaderElectionID: "mirror"}
	if *patient {
		lease, renew, retry := 137*time.Second, 107*time.Second, 26*time.Second
		options.LeaseDuration, options.RenewDeadline, options.RetryPeriod = &lease, &renew, &retry
	}
	manager, err := ctrl.NewManager(ctrl.GetConfigOrDie(), options)
	if err != nil {
		log.Fatal(err)
	}
	mirror := func(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
		var found corev1.ConfigMap
		err := manager.GetClient().Get(ctx, request.NamespacedName, &found)
		if err != nil || found.Labels["mirror"] != "yes" {
			return ctrl.Result{}, client.IgnoreNotFound(err)
		}
		metav1.SetMetaDataAnnotation(&found.ObjectMeta, "mirrored", found.Data["word"])
		return ctrl.Result{}, manager.GetClient().Update(ctx, &found)
	}
	if err := ctrl.NewControllerManagedBy(manager).For(&corev1.ConfigMap{}).Complete(reconcile.Func(mirror)); err != nil {
		log.Fatal(err)
	}
	log.Fatal(manager.Start(ctrl.SetupSignalHandler()))
}
