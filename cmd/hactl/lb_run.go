package main

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/lb/dataplane"
	"github.com/hactl/hactl/internal/lb/handover"
	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/internal/lb/server"
)

func runLB(c *cli.Context, e *env) error {
	if done, err := handover.Detached(); done {
		return err
	}
	log, err := loggerOf(c, e)
	if err != nil {
		return err
	}
	o, err := lbOptions(c, log)
	if err != nil {
		return err
	}
	return server.Run(c.Context, o)
}

// lbOptions reads the flags of `lb run`.
func lbOptions(c *cli.Context, log *slog.Logger) (o server.Options, err error) {
	if err := refuseZero(c); err != nil {
		return o, err
	}
	source, cluster, err := lbSource(c)
	if err != nil {
		return o, err
	}
	o = server.Options{Listen: words(c, "listen"), Metrics: c.String("listen-metrics"), Args: os.Args[1:]}
	cfg := &o.Balancer
	*cfg = lb.Config{
		Source: source, Zone: c.String("zone"), Algorithm: pool.Algorithm(c.String("algorithm")),
		Check: lb.Check{
			Kind: lb.CheckKind(c.String("check")), Path: c.String("check-path"), Name: c.String("check-name"),
			Every: c.Duration("check-interval"), Timeout: c.Duration("check-timeout"), Rise: c.Int("rise"), Fall: c.Int("fall"),
		},
		Data: dataplane.Config{
			HelloTimeout: c.Duration("hello-timeout"), ReplayAfter: c.Duration("replay-after"), DeadAfter: c.Duration("dead-after"),
			MaxConns: c.Int("max-conns"), MaxConnsPerClient: c.Int("max-conns-per-client"), Loops: c.Int("loops"),
		},
		ReplayPlain: c.Bool("replay-plain"), SlowStart: c.Duration("slow-start"), DrainTimeout: c.Duration("drain-timeout"),
		Logger: log, Name: c.String("name"),
	}
	cfg.StateFile, cfg.SourceName = layoutOf(c).BackendsFile(), cmp.Or(c.String("backends-file"), "masters")
	if len(words(c, "backend")) > 0 { // a list on the command line needs no saved copy
		cfg.StateFile, cfg.SourceName, cfg.Fixed = layoutOf(c).DrainedFile(), "--backend", true
	}
	if c.Bool("from-masters") {
		cfg.Generation = func() (string, bool) { // a worker has no member
			g, err := etcddata.ReadGeneration(layoutOf(c).State())
			return g.Label(), err == nil
		}
	}
	if rate := c.String("rebalance"); rate != "" {
		if cfg.Rebalance, err = lb.ParseRate(rate); err != nil {
			return o, exitcode.Errorf(exitcode.Usage, "--rebalance: %w", err).WithHint("--rebalance 1%%/s, or --rebalance 0 for none")
		}
	}
	if cluster != nil {
		clusterChecks(c, cluster, &cfg.Check)
		o.OnMaster(layoutOf(c), cluster, cfg.Name)
	}
	cfg.Check.Files = lb.NewCheckFiles(log)
	if err := credentials(c, &cfg.Check); err != nil {
		return o, exitcode.Errorf(exitcode.Usage, "%w", err)
	}
	if cfg.Check.Kind == lb.CheckHTTPS {
		ca := cmp.Or(c.String("ca-file"), layoutOf(c).PKI()+"/ca.crt")
		if cfg.Check.Roots, err = cfg.Check.Files.Roots(ca); err != nil {
			return o, exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("--ca-file FILE, or --check tcp for backends that do not speak TLS")
		}
	}
	cfg.AdminSocket, err = adminPath(c)
	return o, err
}

// credentials reads the certificate or token that the checks use.
func credentials(c *cli.Context, check *lb.Check) (err error) {
	cert, key, token := c.String("check-cert-file"), c.String("check-key-file"), c.String("check-token-file")
	if check.Kind != lb.CheckHTTPS && cert+key+token != "" {
		return fmt.Errorf("--check-cert-file, --check-key-file and --check-token-file are for --check https, not %s", check.Kind)
	}
	if (cert == "") != (key == "") {
		return errors.New("--check-cert-file and --check-key-file belong together")
	}
	if cert != "" {
		if check.Certificate, err = check.Files.Certificate(cert, key); err != nil {
			return err
		}
	}
	if token != "" {
		check.Token, err = check.Files.Token(token)
	}
	return err
}

// refuseZero rejects 0 where it would silently mean the default.
func refuseZero(c *cli.Context) error {
	for name, instead := range map[string]string{
		"check-interval": "a time, such as 500ms", "check-timeout": "a time, such as 1s",
		"hello-timeout": "a time, such as 5s", "replay-after": "a time, such as 300ms",
		"dead-after": "a time, such as 5s, or -1s for never", "slow-start": "a time, such as 10s, or -1s for none",
		"drain-timeout": "a time, such as 10s, or 1ms for none",
	} {
		if c.Duration(name) == 0 {
			return exitcode.Errorf(exitcode.Usage, "--%s 0: want %s", name, instead)
		}
	}
	for _, name := range []string{"rise", "fall"} {
		if c.Int(name) == 0 {
			return exitcode.Errorf(exitcode.Usage, "--%s 0: want 1 or more", name)
		}
	}
	return nil
}

// clusterChecks adapts the checks to the cluster unless flags are given.
func clusterChecks(c *cli.Context, cluster *config.Cluster, check *lb.Check) {
	from := cluster.LoadBalancer.Check
	for name, set := range map[string]func(){
		// A master's two checks of etcd are the same read with the same timeout, and each one costs all members something.
		"check-path":     func() { check.Path += "?exclude=etcd-readiness" },
		"check-interval": func() { check.Every = from.Every },
		"check-timeout":  func() { check.Timeout = from.Timeout },
		"rise":           func() { check.Rise = from.Rise },
		"fall":           func() { check.Fall = from.Fall },
	} {
		if !c.IsSet(name) {
			set()
		}
	}
}

// lbSource is where the backends come from; cluster is set with --from-masters.
func lbSource(c *cli.Context) (lb.Source, *config.Cluster, error) {
	backends, file, masters := words(c, "backend"), c.String("backends-file"), c.Bool("from-masters")
	given := 0
	for _, is := range []bool{len(backends) > 0, file != "", masters} {
		if is {
			given++
		}
	}
	if given != 1 {
		return nil, nil, exitcode.Errorf(exitcode.Usage, "want exactly one of --backend (repeated), --backends-file and --from-masters").
			WithHint("hactl lb run --listen :6443 --backend 10.0.0.1:6444 --backend 10.0.0.2:6444 --ca-file ca.crt")
	}
	switch {
	case masters:
		return server.Masters(layoutOf(c))
	case file != "":
		return lb.File(file), nil, nil
	}
	var list []lb.Backend
	for _, s := range backends {
		b, err := lb.ParseBackend(s)
		if err != nil {
			return nil, nil, exitcode.Errorf(exitcode.Usage, "--backend %s: %w", s, err).WithHint("--backend 10.0.0.1:6443, or --backend 10.0.0.1:6443,name=m1,weight=2")
		}
		list = append(list, b)
	}
	return lb.Static(list), nil, nil
}
