package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/dashboard"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/status/trend"
)

func dashboardListenFlag() cli.Flag {
	return &cli.StringFlag{
		Name: "listen", Value: "127.0.0.1:9447", EnvVars: []string{"HACTL_LISTEN"},
		Usage: "loopback `ADDRESS:PORT` of the page; port 0: any free port",
	}
}

func dashboardCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "dashboard",
		Usage: "serve the status as a web page on this machine: the masters, and what happened on them",
		Description: "Prints the page's address and serves it until Ctrl-C. It shows what `hactl status` and `hactl events` do, asks only while\n" +
			"somebody has the page open, and changes nothing. On a machine that is not a master, it needs one file, which a master makes:\n" +
			"    ssh root@MASTER hactl kubeconfig --user dashboard > dashboard.conf\n" +
			"    hactl dashboard --kubeconfig dashboard.conf",
		Flags: []cli.Flag{rootFlag(), dashboardListenFlag(), &cli.StringFlag{
			Name: "kubeconfig", EnvVars: []string{"HACTL_KUBECONFIG"}, TakesFile: true,
			Usage: "`FILE` that `hactl kubeconfig --user dashboard` has made, for a machine that is not a master",
		}},
		Action: func(c *cli.Context) error {
			if err := noArguments(c); err != nil {
				return err
			}
			if file := c.String("kubeconfig"); file != "" {
				agents, err := agentsIn(file)
				if err != nil {
					return err
				}
				return servePage(c, e, dashboard.Remote(agents))
			}
			o, err := statusOptionsAt(c)
			if errors.Is(err, fs.ErrNotExist) && c.String("root") == "" {
				return exitcode.Errorf(exitcode.Failed, "this machine is not a master: %w", err).
					WithHint("hactl dashboard --kubeconfig FILE, with a file that `hactl kubeconfig --user dashboard` prints on a master")
			}
			if err != nil {
				return err
			}
			return runDashboard(c, e, o.withDev(e))
		},
	}
}

// agentsIn returns the masters' agents in a file of `hactl kubeconfig --user dashboard`.
func agentsIn(file string) ([]dashboard.Agent, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	all, err := pki.ParseKubeconfigs(data)
	if err == nil && (len(all) == 0 || all[0].User != dashboardUser) {
		err = errors.New("it is for another program")
	}
	var agents []dashboard.Agent
	for _, k := range all {
		conf, terr := k.TLS()
		err = cmp.Or(err, terr)
		agents = append(agents, dashboard.Agent{Master: k.Cluster, Address: strings.TrimPrefix(k.Server, "https://"), TLS: conf})
	}
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "%s does not lead to the dashboard: %w", file, err).WithHint("on a master: hactl kubeconfig --user dashboard > FILE")
	}
	return agents, nil
}

// statusOptionsAt selects whom to ask: this master's cluster, or that of --root.
func statusOptionsAt(c *cli.Context) (statusOptions, error) {
	o := statusOptions{layout: layoutOf(c)}
	err := mastersOnly(o.layout, "run it on a master; a dashboard also runs here: hactl dashboard --help")
	if err == nil {
		o.cluster, err = config.Load(o.layout)
	}
	return o, err
}

// runDashboard serves the page of a cluster whose masters this machine can ask.
func runDashboard(c *cli.Context, e *env, o statusOptions) error {
	col, err := o.collector()
	if err != nil {
		return err
	}
	// Without the files of hactl dev's other masters: a stopped one is shown as silent, like a lost machine.
	g := newEventGatherer(statusOptions{layout: o.layout}, time.Now().Add(-dashboard.Memory), "")
	d, err := dashboard.New(dashboard.Config{
		Report: col.Report,
		Events: func(ctx context.Context) (events []event.Event, silent []string, err error) {
			r, err := g.gather(ctx)
			for _, s := range r.Unreachable {
				silent = append(silent, s.Master)
			}
			return r.Events, silent, err
		},
		Trends: func(ctx context.Context) map[string][]trend.Sample {
			told := api.AskTrends(ctx, o.cluster, o.layout)
			for name, local := range collect.Locals(o.cluster, o.layout) {
				if _, answers := told[name]; !answers {
					told[name], _ = trend.Read(local.TrendsFile()) // without the file there are no trends
				}
			}
			return told
		},
	})
	if err != nil {
		return err
	}
	return servePage(c, e, d.Handler())
}

// servePage serves the page until the command is interrupted, usually with Ctrl-C.
func servePage(c *cli.Context, e *env, page http.Handler) error {
	address := c.String("listen")
	if a, err := netip.ParseAddrPort(address); err != nil || !a.Addr().IsLoopback() {
		return exitcode.Errorf(exitcode.Usage, "--listen %q: want a loopback address and a port: anybody who can reach the page can read the cluster's status", address).
			WithHint("--listen 127.0.0.1:9447; from elsewhere: ssh -L 9447:127.0.0.1:9447 HOST")
	}
	listener, err := (&net.ListenConfig{}).Listen(c.Context, "tcp", address)
	if err != nil {
		return exitcode.Errorf(exitcode.Failed, "serve the page: %w", err).WithHint("%s --listen 127.0.0.1:0", c.Command.HelpName)
	}
	server := &http.Server{Handler: page, ReadHeaderTimeout: 5 * time.Second, IdleTimeout: time.Minute}
	stop := context.AfterFunc(c.Context, func() { _ = server.Close() })
	defer stop()
	fmt.Fprintf(e.stdout, "http://%s/\n", listener.Addr())
	fmt.Fprintln(e.stderr, "serving until Ctrl-C")
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve the page: %w", err)
	}
	return nil
}
