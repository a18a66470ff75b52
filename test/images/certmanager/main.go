// Command cert-manager runs the part of cert-manager that its file is named after, with the flags that the chart gives
// to that part. Upstream's commands are in modules that have no releases, so these few lines start upstream's packages
// in their place.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/pflag"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cert-manager/cert-manager/internal/webhook"
	"github.com/cert-manager/cert-manager/pkg/controller/cainjector"
	"github.com/cert-manager/cert-manager/pkg/issuer/acme/http/solver"
	"github.com/cert-manager/cert-manager/pkg/util"
	"github.com/cert-manager/cert-manager/pkg/util/cmapichecker"
	"github.com/cert-manager/cert-manager/pkg/webhook/options"
)

func main() {
	parts := map[string]func(context.Context, *pflag.FlagSet) error{
		"controller": runControllers, "webhook": runWebhook, "cainjector": runInjector, "acmesolver": runSolver, "startupapicheck": checkAPI,
	}
	name := filepath.Base(os.Args[0])
	if parts[name] == nil {
		log.Fatalf("cert-manager has no part %s", name)
	}
	verbosity := flag.NewFlagSet("klog", flag.ExitOnError)
	klog.InitFlags(verbosity)
	_ = verbosity.Set("v", "2") // the chart's default
	ctrl.SetLogger(klog.Background())
	flags := pflag.NewFlagSet(name, pflag.ExitOnError)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	if err := parts[name](ctrl.SetupSignalHandler(), flags); err != nil {
		log.Fatal(err)
	}
}

// parse exits if a flag is wrong.
func parse(flags *pflag.FlagSet) { _ = flags.Parse(os.Args[1:]) }

func runWebhook(ctx context.Context, flags *pflag.FlagSet) error {
	settings, err := options.NewWebhookConfiguration()
	if err != nil {
		return err
	}
	options.AddConfigFlags(flags, settings)
	parse(flags)
	server, err := webhook.NewCertManagerWebhookServer(klog.Background(), *settings)
	if err != nil {
		return err
	}
	return server.Run(ctx)
}

// runInjector gives the CA to the webhooks' configurations. Nothing else in the chart asks for it.
func runInjector(ctx context.Context, flags *pflag.FlagSet) error {
	o := ctrl.Options{LeaderElection: true, LeaderElectionID: "cert-manager-cainjector-leader-election"}
	// It watches only the Secrets' metadata. A second cache could still lack a new Secret, and nothing would try again.
	o.Client.Cache = &client.CacheOptions{DisableFor: []client.Object{&corev1.Secret{}}}
	flags.StringVar(&o.LeaderElectionNamespace, "leader-election-namespace", "", "")
	parse(flags)
	manager, err := ctrl.NewManager(util.RestConfigWithUserAgent(ctrl.GetConfigOrDie(), "cainjector"), o)
	if err != nil {
		return err
	}
	kinds := map[string]bool{cainjector.MutatingWebhookConfigurationName: true, cainjector.ValidatingWebhookConfigurationName: true}
	if err := cainjector.RegisterAllInjectors(ctx, manager, cainjector.SetupOptions{EnabledReconcilersFor: kinds}); err != nil {
		return err
	}
	return manager.Start(ctx)
}

func runSolver(ctx context.Context, flags *pflag.FlagSet) error {
	var s solver.HTTP01Solver
	flags.IntVar(&s.ListenPort, "listen-port", 0, "")
	flags.StringVar(&s.Domain, "domain", "", "")
	flags.StringVar(&s.Token, "token", "", "")
	flags.StringVar(&s.Key, "key", "", "")
	parse(flags)
	context.AfterFunc(ctx, func() { os.Exit(0) })
	return s.Listen(klog.Background())
}

// checkAPI is the chart's hook, which ends once the API server reaches the webhook.
func checkAPI(ctx context.Context, flags *pflag.FlagSet) error {
	patience := flags.Duration("wait", 0, "")
	parse(flags)
	checker, err := cmapichecker.New(ctrl.GetConfigOrDie(), os.Getenv("POD_NAMESPACE"))
	if err != nil {
		return err
	}
	return wait.PollUntilContextTimeout(ctx, 5*time.Second, *patience, true, func(ctx context.Context) (bool, error) {
		err := checker.Check(ctx)
		fmt.Println("the API's error:", err)
		return err == nil, nil
	})
}
