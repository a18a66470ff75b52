package main

import (
	"strings"
	"time"

	"github.com/urfave/cli/v2"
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
	str := func(name, value, usage string) *cli.StringFlag {
		return &cli.StringFlag{Name: name, Value: value, Usage: usage, EnvVars: []string{flagEnv(name)}}
	}
	dur := func(name string, value time.Duration, usage string) *cli.DurationFlag {
		return &cli.DurationFlag{Name: name, Value: value, Usage: usage, EnvVars: []string{flagEnv(name)}}
	}
	num := func(name string, value int, usage string) *cli.IntFlag {
		return &cli.IntFlag{Name: name, Value: value, Usage: usage, EnvVars: []string{flagEnv(name)}}
	}
	flag := func(name, usage string) *cli.BoolFlag {
		return &cli.BoolFlag{Name: name, Usage: usage, EnvVars: []string{flagEnv(name)}}
	}
	list := func(name, usage string) *cli.GenericFlag {
		return &cli.GenericFlag{Name: name, Value: &wordsFlag{}, Usage: usage, EnvVars: []string{flagEnv(name)}}
	}
	return &cli.Command{
		Name:  "run",
		Usage: "balance connections to API servers, or to any TCP service",
		Description: "SIGTERM stops gracefully, SIGHUP reads the list of backends again, SIGUSR2 starts the binary again\n" +
			"(after an upgrade, the new one) and hands over the listening sockets. Sockets from systemd are used if --listen names them.",
		Flags: append([]cli.Flag{
			list("listen", "IP:port, :port or unix:/PATH; may be repeated; default with --from-masters: the master's address and the port of the control-plane endpoint"),
			list("backend", "ADDR[,name=N][,weight=N][,zone=Z]; ADDR is IP:port, name:port or unix:/PATH; may be repeated"),
			str("backends-file", "", "file with one backend on each line; changes are picked up while running"),
			flag("from-masters", "the backends are the API servers of the masters in cluster.yaml; changes are picked up while running"),
			rootFlag(),
			str("name", "", "this master's name"),
			str("check", "https", "https, tcp or none"),
			str("check-path", "/readyz", "for --check https"),
			str("check-name", "kubernetes", "name that the backends' certificates must contain"),
			str("ca-file", "", "CA of the backends' certificates; default: etc/kubernetes/pki/ca.crt under --root"),
			str("check-cert-file", "", "client certificate for the checks, for API servers that refuse anonymous ones; with --check-key-file"),
			str("check-key-file", "", "its key"),
			str("check-token-file", "", "file with a bearer token for the checks"),
			dur("check-interval", 500*time.Millisecond, "time between two probes of a backend"),
			dur("check-timeout", time.Second, "time limit of a probe; a slow backend gets up to five times as long"),
			num("rise", 1, "good probes in a row that make a backend ready"),
			num("fall", 2, "bad probes in a row that take it out"),
			str("algorithm", "least-conn", "least-conn, round-robin, random2 or local-first"),
			str("zone", "", "this balancer's zone, for local-first"),
			num("max-conns", 0, "most connections at a time; 0: as many as the limit of open files allows"),
			num("max-conns-per-client", 0, "most connections from one IP address (IPv6: /64); 0: no limit"),
			dur("hello-timeout", 5*time.Second, "how long a client may take for its ClientHello"),
			dur("replay-after", 300*time.Millisecond, "how long to wait for a backend's first byte before another one is tried as well"),
			flag("replay-plain", "also replay the first bytes of clients that do not speak TLS: only for protocols where a repetition does no harm"),
			dur("dead-after", 5*time.Second, "how long a backend's machine may acknowledge nothing before it counts as dead; negative: never counts as dead"),
			str("rebalance", "", "share of connections that may be moved to a backend that has returned; 0: none; default: 1%/s with --check https, else none"),
			dur("slow-start", 10*time.Second, "how long a backend that has returned gets less than its share; negative: not at all"),
			dur("drain-timeout", 10*time.Second, "how long connections may continue when the balancer stops or hands over"),
			num("loops", 0, "threads of the data path; 0: one for each CPU"),
			flag("no-io-uring", "has no effect: the balancer does not use io_uring"),
			adminFlag(),
			str("listen-metrics", "", "loopback address of metrics and health; default with --from-masters and --name: port 9445"),
		}, logFlags()...),
		Action: func(c *cli.Context) error { return runLB(c, e) },
	}
}
