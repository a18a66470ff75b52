package apply

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/desk/roster"
	"github.com/hactl/hactl/internal/ops/addon"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/older"
)

// leadMaster is the master that is asked about the cluster, and runs commands for it.
type leadMaster struct {
	machine
	name string
	cfg  *Config
}

// status returns nil if the master gives no report.
func (l *leadMaster) status(ctx context.Context) (report *status.Report) {
	out, _ := l.quiet().hactl(ctx, "", "status", "-o", "json") // the command fails unless all is healthy
	if json.Unmarshal(out, &report) != nil {
		return nil
	}
	return report
}

// A cluster must seem down for downAfter before apply says so. Until then, the cluster is asked every askAgain.
const downAfter, askAgain = time.Minute, 3 * time.Second

// settle returns the report, or a later report if the cluster seems down: a master that is busy for a moment looks the same.
func (l *leadMaster) settle(ctx context.Context, report *status.Report) *status.Report {
	if report == nil || report.Verdict != status.Down {
		return report
	}
	l.say("the cluster does not serve: asking again for up to %v", downAfter)
	steps.Wait{Every: askAgain, Delayed: true, Patience: downAfter}.For(ctx, func(ctx context.Context) bool {
		report = cmp.Or(l.status(ctx), report)
		return report.Verdict != status.Down
	})
	return report
}

func (l *leadMaster) settledStatus(ctx context.Context) *status.Report {
	return l.settle(ctx, l.status(ctx))
}

func (l *leadMaster) readRoster(ctx context.Context) (roster.Roster, error) {
	nodes, err := roster.Ask(ctx, l.host, l.cfg.Cluster.Kubernetes.BinDir)
	if err != nil {
		err = fmt.Errorf("ask %s about the cluster's nodes: %w", l.name, err)
	}
	return nodes, err
}

func (l *leadMaster) kubectl() string { return path.Join(l.cfg.Cluster.Kubernetes.BinDir, "kubectl") }

// kubectlCommand returns the command line of a master's kubectl, as the administrator.
func (l *leadMaster) kubectlCommand(args ...string) []string {
	return append([]string{"env", "NO_PROXY=*", l.kubectl(), "--kubeconfig", layout.Layout{}.Kubeconfig("admin"), "--request-timeout=30s"}, args...)
}

func (l *leadMaster) kubectlWith(ctx context.Context, stdin []byte, args ...string) ([]byte, error) {
	c := remote.Command{Args: l.kubectlCommand(args...)}
	if stdin != nil {
		c.Stdin = bytes.NewReader(stdin)
	}
	out, err := remote.Output(ctx, l.host, c)
	if err != nil {
		return out, fmt.Errorf("kubectl %s on %s: %w", args[0], l.name, err)
	}
	return out, nil
}

// servedAPIs returns the cluster's APIs as a chart asks for them.
func (l *leadMaster) servedAPIs(ctx context.Context) ([]string, error) {
	versions, err := l.output(ctx, l.kubectlCommand("api-versions")...)
	if err != nil {
		return nil, fmt.Errorf("list the cluster's APIs on %s: %w", l.name, err)
	}
	kinds, err := l.output(ctx, l.kubectlCommand("api-resources", "--no-headers")...)
	if len(kinds) == 0 && err != nil { // kubectl also fails if only an aggregated API does not answer
		return nil, fmt.Errorf("list the cluster's APIs on %s: %w", l.name, err)
	}
	apis := strings.Fields(string(versions))
	for line := range strings.Lines(string(kinds)) {
		if f := strings.Fields(line); len(f) >= 4 { // a line ends with the version, the scope and the kind
			apis = append(apis, f[len(f)-3]+"/"+f[len(f)-1])
		}
	}
	return apis, nil
}

func (l *leadMaster) listAddons(ctx context.Context) ([]addon.Info, error) {
	var listing addon.Listing
	out, err := l.quiet().hactl(ctx, "", "addon", "ls", "-o", "json")
	if err == nil {
		err = json.Unmarshal(out, &listing)
	}
	return listing.Addons, err
}

// errNoSync is returned, wrapped, if a master's hactl lacks hactl addon sync.
var errNoSync = errors.New("is too old for add-ons in cluster.yaml")

// syncAddon has a master take one step for an add-on.
func (l *leadMaster) syncAddon(ctx context.Context, step addon.Step, q addon.Request) (reply *addon.Reply, err error) {
	q.Step, q.Timeout = step, l.cfg.Addons.Timeout
	request, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	m := l.machine
	if step != addon.Wait {
		m = m.quiet()
	}
	args := slices.Concat([]string{"addon", "sync"}, l.cfg.Flags.Addon, []string{q.Name})
	out, err := remote.Hactl(ctx, m.host, remote.Command{Args: args, Stdin: bytes.NewReader(request), Stderr: m.progress})
	if older.LacksCommand(err, "sync") {
		return nil, exitcode.Errorf(exitcode.Refused, "the hactl on %s %w", l.name, errNoSync).WithHint("--packages DIR, to upgrade it")
	}
	if err == nil {
		err = json.Unmarshal(out, &reply)
	}
	if err != nil && step != addon.Wait {
		err = fmt.Errorf("add-on %s: %w", q.Name, err)
	}
	return reply, err
}
