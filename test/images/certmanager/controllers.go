package main

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/cert-manager/cert-manager/pkg/controller"
	"github.com/cert-manager/cert-manager/pkg/healthz"

	// These register what it takes to get a certificate for an Ingress by ACME.
	_ "github.com/cert-manager/cert-manager/pkg/controller/acmechallenges"
	_ "github.com/cert-manager/cert-manager/pkg/controller/acmeorders"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificate-shim/ingresses"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/acme"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/approver"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/issuing"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/keymanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/readiness"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/requestmanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/trigger"
	_ "github.com/cert-manager/cert-manager/pkg/controller/clusterissuers"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/acme"
)

// runControllers has upstream's defaults, but elects no leader.
func runControllers(ctx context.Context, flags *pflag.FlagSet) error {
	var o controller.ContextOptions
	o.HTTP01SolverResourceRequestCPU, o.HTTP01SolverResourceLimitsCPU = resource.MustParse("10m"), resource.MustParse("100m")
	o.HTTP01SolverResourceRequestMemory, o.HTTP01SolverResourceLimitsMemory = resource.MustParse("64Mi"), resource.MustParse("64Mi")
	o.ACMEHTTP01SolverRunAsNonRoot, o.DNS01CheckRetryPeriod = true, 10*time.Second
	o.DefaultIssuerKind, o.DefaultIssuerGroup = "Issuer", "cert-manager.io"
	o.CertificateRequestMinimumBackoffDuration, o.CertificateRequestMaximumBackoffDuration = time.Hour, 32*time.Hour
	flags.StringVar(&o.ClusterResourceNamespace, "cluster-resource-namespace", "", "")
	flags.StringVar(&o.HTTP01SolverImage, "acme-http01-solver-image", "", "")
	flags.IntVar(&o.MaxConcurrentChallenges, "max-concurrent-challenges", 0, "")
	parse(flags)

	probes, err := net.Listen("tcp", ":9403")
	if err != nil {
		return err
	}
	all, ctx := errgroup.WithContext(ctx)
	all.Go(func() error { return healthz.NewServer(time.Minute).Start(ctx, probes) })
	factory, err := controller.NewContextFactory(ctx, o)
	if err != nil {
		return err
	}
	for name, create := range controller.Known() {
		c, err := create(factory)
		if err != nil {
			return fmt.Errorf("controller %s: %w", name, err)
		}
		all.Go(func() error { return c.Run(5, ctx) })
	}
	shared, err := factory.Build()
	if err != nil {
		return err
	}
	shared.SharedInformerFactory.Start(ctx.Done())
	shared.KubeSharedInformerFactory.Start(ctx.Done())
	shared.HTTP01ResourceMetadataInformersFactory.Start(ctx.Done())
	return all.Wait()
}
