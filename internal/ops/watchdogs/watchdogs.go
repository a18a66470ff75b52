package watchdogs

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

// agentTimeout is how long one agent may take to respond.
const agentTimeout = 3 * time.Second

// thisMaster stands for the name of this machine, which only its agent knows.
const thisMaster = "this master"

// Options select the watchdogs, and describe an order.
type Options struct {
	Layout layout.Layout
	All    bool          // all masters, over the network; otherwise this one, through its socket
	Unit   string        // empty: all units
	For    time.Duration // the length of a pause; 0: until it is resumed
	By     string        // who gives the order
}

// Report is what `hactl watchdog -o json` prints. It is returned even with the error that says
// that agents are unreachable.
type Report struct {
	Watchdogs   []*api.WatchdogStatus `json:"watchdogs"`
	Unreachable []Unreachable         `json:"unreachable"`
}

// Unreachable is a master whose agent did not respond.
type Unreachable struct {
	Master string `json:"master,omitempty"`
	Error  string `json:"error"`
}

// Status returns the state of the watchdogs.
func Status(ctx context.Context, o Options) (*Report, error) {
	r, err := call(ctx, o, func(ctx context.Context, c *api.Client) (*api.WatchdogStatus, error) { return c.Watchdog(ctx) })
	if r != nil && len(r.Watchdogs) > 0 {
		return r, nil
	}
	return r, err
}

// Pause tells the watchdogs to restart nothing.
func Pause(ctx context.Context, o Options) (*Report, error) {
	return call(ctx, o, func(ctx context.Context, c *api.Client) (*api.WatchdogStatus, error) {
		return c.PauseWatchdog(ctx, api.PauseRequest{Unit: o.Unit, Seconds: o.For.Seconds(), By: o.By})
	})
}

// Resume ends a pause.
func Resume(ctx context.Context, o Options) (*Report, error) {
	return call(ctx, o, func(ctx context.Context, c *api.Client) (*api.WatchdogStatus, error) {
		return c.ResumeWatchdog(ctx, api.PauseRequest{Unit: o.Unit, By: o.By})
	})
}

// Masters names the masters that an order would go to.
func Masters(o Options) ([]string, error) {
	agents, err := agentsOf(o)
	var names []string
	for _, a := range agents {
		names = append(names, cmp.Or(a.master, thisMaster))
	}
	return names, err
}

// agent is the agent of one master.
type agent struct {
	master  string // empty: this machine
	connect func() (*api.Client, error)
}

func agentsOf(o Options) ([]agent, error) {
	if !o.All {
		return []agent{{connect: func() (*api.Client, error) { return api.NewClient(api.ClientConfig{Socket: o.Layout.AgentSocket()}) }}}, nil
	}
	cluster, err := config.Load(o.Layout)
	if err != nil {
		return nil, err
	}
	var agents []agent
	for _, m := range cluster.Masters {
		agents = append(agents, agent{m.Name, func() (*api.Client, error) { return api.ClientOf(o.Layout, cluster, m) }})
	}
	return agents, nil
}

type request func(context.Context, *api.Client) (*api.WatchdogStatus, error)

func (a agent) send(ctx context.Context, do request) (*api.WatchdogStatus, error) {
	client, err := a.connect()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	return do(ctx, client)
}

// call sends a request to all agents concurrently, and reports in the order of the masters.
func call(ctx context.Context, o Options, do request) (*Report, error) {
	agents, err := agentsOf(o)
	if err != nil {
		return nil, err
	}
	statuses, errs := make([]*api.WatchdogStatus, len(agents)), make([]error, len(agents))
	var wg sync.WaitGroup
	for i, a := range agents {
		wg.Go(func() { statuses[i], errs[i] = a.send(ctx, do) })
	}
	wg.Wait()

	r := &Report{Watchdogs: []*api.WatchdogStatus{}, Unreachable: []Unreachable{}}
	var failures []string
	for i, err := range errs {
		var refused *api.Error
		switch {
		case err == nil:
			r.Watchdogs = append(r.Watchdogs, statuses[i])
		case errors.As(err, &refused) && refused.Code == 404 && o.Unit != "": // no such unit
			return nil, exitcode.Errorf(exitcode.Usage, "%s", refused.Text).WithHint("hactl watchdog status")
		default:
			r.Unreachable = append(r.Unreachable, Unreachable{agents[i].master, err.Error()})
			failures = append(failures, cmp.Or(agents[i].master, thisMaster)+": "+err.Error())
		}
	}
	if len(failures) > 0 {
		return r, exitcode.Errorf(exitcode.Unreachable, "no answer from the agent of %s", strings.Join(failures, "; ")).
			WithHint("systemctl status hactl-agent; hactl status")
	}
	return r, nil
}
