package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/api/observe"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/master/access"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/dashboard"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/status/trend"
)

func dashboardListenFlag() cli.Flag {
	return envStringOr("listen", "127.0.0.1:9447", "loopback `ADDRESS:PORT` of the page; port 0: any free port")
}

func dashboardCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "dashboard",
		Usage: "serve the status as a web page on this machine: the masters, and what happened on them",
		Description: "Prints the page's address and serves it until Ctrl-C. It shows what `hactl status` and `hactl events` do, asks only while\n" +
			"somebody has the page open, and changes nothing. Elsewhere than on a master, it needs a context, or one file, which a master makes:\n" +
			"    ssh root@MASTER hactl kubeconfig --user dashboard > dashboard.conf\n" +
			"    hactl dashboard --kubeconfig dashboard.conf",
		Flags: []cli.Flag{rootFlag(), dashboardListenFlag(),
			envFile("kubeconfig", "`FILE` that `hactl kubeconfig --user dashboard` has made, for a machine that is not a master")},
		Before: noArguments,
		Action: func(c *cli.Context) error {
			if file := c.String("kubeconfig"); file != "" {
				agents, err := dashboard.AgentsIn(file, access.DashboardUser)
				if err != nil {
					return err
				}
				return servePage(c, e, dashboard.Remote(agents))
			}
			o, err := masterCluster(c, e)
			if errors.Is(err, fs.ErrNotExist) && c.String("root") == "" {
				return exitcode.Errorf(exitcode.Failed, "this machine is not a master: %w", err).
					WithHint("hactl dashboard --kubeconfig FILE, with a file that `hactl kubeconfig --user dashboard` prints on a master")
			}
			if err != nil {
				return err
			}
			return runDashboard(c, e, withDev(e, o))
		},
	}
}

// runDashboard serves the page of a cluster whose masters this machine can ask.
func runDashboard(c *cli.Context, e *env, o observe.Cluster) error {
	col, err := o.Collector()
	if err != nil {
		return err
	}
	o.Locals = nil // a stopped master of a dev cluster is shown as unreachable, like a lost machine
	events := o.Events(time.Now().Add(-dashboard.Memory), "")
	d, err := dashboard.New(dashboard.Config{
		Report: col.Report,
		Nodes:  col.KubeNodes,
		Events: func(ctx context.Context) (_ []event.Event, unreachable []string, _ error) {
			r, err := events.Next(ctx)
			for _, s := range r.Unreachable {
				unreachable = append(unreachable, s.Master)
			}
			return r.Events, unreachable, err
		},
		Trends: func(ctx context.Context) map[string][]trend.Sample {
			trends := api.AskTrends(ctx, o.Config, o.Layout)
			for name, local := range collect.Locals(o.Config, o.Layout) {
				if _, ok := trends[name]; !ok {
					trends[name], _ = trend.Read(local.TrendsFile()) // without the file there are no trends
				}
			}
			return trends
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
	if err := checkListen(c); err != nil {
		return err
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

func checkListen(c *cli.Context) error {
	address := c.String("listen")
	if a, err := netip.ParseAddrPort(address); err != nil || !a.Addr().IsLoopback() {
		return exitcode.Errorf(exitcode.Usage,
			"--listen %q: want a loopback address and a port: anybody who can reach the page can read the cluster's status", address).
			WithHint("--listen 127.0.0.1:9447; from elsewhere: ssh -L 9447:127.0.0.1:9447 HOST")
	}
	return nil
}
