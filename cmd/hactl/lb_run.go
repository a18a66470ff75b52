package main

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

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

// wordsFlag collects values that may contain commas. cli's own slice flags would split them there.
type wordsFlag []string

func (w *wordsFlag) String() string { return strings.Join(*w, " ") }

// Set takes one value, or several separated by spaces (from the environment).
func (w *wordsFlag) Set(s string) error {
	*w = append(*w, strings.Fields(s)...)
	return nil
}

func words(c *cli.Context, name string) []string {
	if w, ok := c.Generic(name).(*wordsFlag); ok && w != nil {
		return *w
	}
	return nil
}

func lbRunCommand(e *env) *cli.Command {
	list := func(name, usage string) *cli.GenericFlag {
		return &cli.GenericFlag{Name: name, Value: &wordsFlag{}, Usage: usage, EnvVars: []string{flagEnv(name)}}
	}
	return &cli.Command{
		Name:  "run",
		Usage: "balance connections to API servers, or to any TCP service",
		Description: "SIGTERM stops gracefully, SIGHUP reads the list of backends again, SIGUSR2 starts the binary again\n" +
			"(after an upgrade, the new one) and hands over the listening sockets. Sockets from systemd are used if --listen names them.",
		Flags: append([]cli.Flag{
			list("listen", "IP:port, :port or unix:/PATH; may be repeated; "+
				"default with --from-masters: the master's address and the port of the control-plane endpoint"),
			list("backend", "ADDR[,name=N][,weight=N][,zone=Z]; ADDR is IP:port, name:port or unix:/PATH; may be repeated"),
			envString("backends-file", "file with one backend on each line; changes are picked up while running"),
			envBool("from-masters", "the backends are the API servers of the masters in cluster.yaml; changes are picked up while running"),
			rootFlag(),
			envString("name", "this master's name"),
			envStringOr("check", "https", "https, tcp or none"),
			envStringOr("check-path", "/readyz", "for --check https"),
			envStringOr("check-name", "kubernetes", "name that the backends' certificates must contain"),
			envString("ca-file", "CA of the backends' certificates; default: etc/kubernetes/pki/ca.crt under --root"),
			envString("check-cert-file", "client certificate for the checks, for API servers that refuse anonymous ones; with --check-key-file"),
			envString("check-key-file", "its key"),
			envString("check-token-file", "file with a bearer token for the checks"),
			envDuration("check-interval", 500*time.Millisecond, "time between two probes of a backend"),
			envDuration("check-timeout", time.Second, "time limit of a probe; a slow backend gets up to five times as long"),
			envInt("rise", 1, "good probes in a row that make a backend ready"),
			envInt("fall", 2, "bad probes in a row that take it out"),
			envStringOr("algorithm", "least-conn", "least-conn, round-robin, random2 or local-first"),
			envString("zone", "this balancer's zone, for local-first"),
			envInt("max-conns", 0, "most connections at a time; 0: as many as the limit of open files allows"),
			envInt("max-conns-per-client", 0, "most connections from one IP address (IPv6: /64); 0: no limit"),
			envDuration("hello-timeout", 5*time.Second, "how long a client may take for its ClientHello"),
			envDuration("replay-after", 300*time.Millisecond, "how long to wait for a backend's first byte before another one is tried as well"),
			envBool("replay-plain", "also replay the first bytes of clients that do not speak TLS: only for protocols where a repetition does no harm"),
			envDuration("dead-after", 5*time.Second, "how long a backend's machine may acknowledge nothing before it counts as dead; negative: never counts as dead"),
			envString("rebalance", "share of connections that may be moved to a backend that has returned; 0: none; default: 1%/s with --check https, else none"),
			envDuration("slow-start", 10*time.Second, "how long a backend that has returned gets less than its share; negative: not at all"),
			envDuration("drain-timeout", 10*time.Second, "how long connections may continue when the balancer stops or hands over"),
			envInt("loops", 0, "threads of the data path; 0: one for each CPU"),
			envBool("no-io-uring", "has no effect: the balancer does not use io_uring"),
			adminFlag(),
			envString("listen-metrics", "loopback address of metrics and health; default with --from-masters and --name: port 9445"),
		}, logFlags()...),
		Action: func(c *cli.Context) error { return runLB(c, e) },
	}
}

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
		cfg.Check.Admitted = true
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
