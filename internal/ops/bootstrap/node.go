package bootstrap

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

// Node makes a master a node, or no node, as mastersAsNodes says. Package worker has one.
type Node interface {
	// Check returns the findings of the checks for a node; nil if the master will be none. Its error
	// says why the master cannot stop being one.
	Check(ctx context.Context, c *config.Cluster, ignore []string) (*preflight.Report, error)
	// Reserved returns the bytes of memory that pods must leave to the control plane; 0 if it needs no
	// protection.
	Reserved(c *config.Cluster) (int64, error)
	// Apply runs while the master serves, under the machine's command lock. An empty note means that
	// hactl does not manage this machine's kubelet.
	Apply(ctx context.Context, o NodeOrder) (note string, err error)
}

// NodeOrder is what Node.Apply needs.
type NodeOrder struct {
	Cluster *config.Cluster
	Self    config.Master
	Runner  *steps.Runner // for progress
	// Repair says that the command brings a control plane back, which must not wait for pods.
	Repair bool
	// Restored says that the cluster's data was replaced, so that a running kubelet is out of date.
	Restored bool
}

// priorityHost is a units.Host that can protect services from pods.
type priorityHost interface {
	SetPriority(ctx context.Context, p systemd.Priority, moves func(service string) error) error
}

// prioritize gives the control plane priority if the master is a node, and otherwise takes it away. The
// units that this moves are restarted in their turn.
func (r *run) prioritize(ctx context.Context) (err error) {
	host, ok := r.cfg.Host.(priorityHost)
	if !ok || r.cfg.Node == nil {
		return nil
	}
	p := systemd.Priority{Heavy: !r.cluster.StaticPods()} // static pods are in kubepods.slice
	if p.Memory, err = r.cfg.Node.Reserved(r.cluster); err != nil {
		if r.repairs() {
			return nil // Apply finds the same error
		}
		return err
	}
	for _, name := range r.order {
		unit, service := strings.CutSuffix(name, ".service")
		if p.Memory > 0 && service && (!strings.HasPrefix(unit, master.Podmaster) || ofKubernetes(r.cluster, unit)) {
			p.Services = append(p.Services, name)
		}
	}
	return host.SetPriority(ctx, p, func(service string) error {
		if !slices.Contains(r.order, service) {
			return nil // it is no longer in the configuration
		}
		return r.journal.mustRestart(service, false)
	})
}

// repairs reports whether the command brings a control plane back, which no node may keep it from.
func (r *run) repairs() bool { return r.cfg.Restore != nil || r.cfg.Rejoin || r.cfg.InPlaceOf != "" }

// nodeWithin is how long a repair waits for the master's node to register.
const nodeWithin = 2 * time.Minute

func (r *run) applyNode(ctx context.Context) (string, error) {
	order := NodeOrder{Cluster: r.cluster, Self: r.self, Runner: r.Runner, Repair: r.repairs(), Restored: r.cfg.Restore != nil}
	if !order.Repair {
		return r.cfg.Node.Apply(ctx, order)
	}
	short, cancel := context.WithTimeout(ctx, nodeWithin)
	defer cancel()
	note, err := r.cfg.Node.Apply(short, order)
	if err != nil && ctx.Err() == nil {
		return "the master serves, but is no node yet (" + err.Error() + "); to continue: hactl bootstrap", nil
	}
	return note, err
}

// checkNode runs the checks for a node. They only warn where a master must be able to step in.
func (r *run) checkNode(ctx context.Context, ignore []string) (*preflight.Report, error) {
	if r.cfg.Node == nil {
		return nil, nil
	}
	if !r.repairs() && r.spare == nil {
		return r.cfg.Node.Check(ctx, r.cluster, ignore)
	}
	report, _ := r.cfg.Node.Check(ctx, r.cluster, []string{preflight.All}) // Apply finds the same error
	return report, nil
}

// node makes the master a node if the configuration says so. Otherwise it enables and starts a kubelet and
// the container runtime, if installed. Without a kubelet the runtime is left alone.
func (r *run) node(ctx context.Context) (string, error) {
	if r.cfg.Node != nil {
		note, err := r.applyNode(ctx)
		if err != nil {
			return "", err
		}
		if note != "" {
			more, err := r.moveIntoPods(ctx)
			if err != nil {
				return "", err
			}
			note += more
			if report, err := r.cfg.Report(ctx, r.cluster); err == nil {
				r.awaitOthers(ctx, report) // the status from before has no node
			}
			return note, nil
		}
	}
	if _, err := r.cfg.Host.State(ctx, kubeletUnit); errors.Is(err, units.ErrNoUnit) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	started, err := systemd.StartInstalled(ctx, r.cfg.Host, append(systemd.ContainerRuntimes(), kubeletUnit)...)
	if err != nil {
		return "", err
	}
	for i := range started {
		started[i] = strings.TrimSuffix(started[i], ".service")
	}
	return list(started) + " enabled and started", nil
}
