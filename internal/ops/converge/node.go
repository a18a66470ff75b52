package converge

import (
	"context"
	"errors"
	"runtime"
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

// Node makes a master a node, or no node, as mastersAsNodes says. Package worker implements it.
type Node interface {
	// Check returns the findings of the checks for a node; nil if the master will not be a node. Its error
	// says why the master cannot stop being a node.
	Check(ctx context.Context, c *config.Cluster, ignore []string) (*preflight.Report, error)
	// Reserved returns the bytes of memory that pods must leave to the control plane; 0 if the control plane needs no
	// protection.
	Reserved(c *config.Cluster) (int64, error)
	// Apply runs while the master serves, under the machine's command lock. An empty note means that
	// hactl does not manage this machine's kubelet.
	Apply(ctx context.Context, req NodeRequest) (note string, err error)
}

// NodeRequest is what Node.Apply needs.
type NodeRequest struct {
	Cluster *config.Cluster
	Self    config.Master
	Runner  *steps.Runner // for progress
	Wanted  Wanted
}

// priorityHost is a units.Host that can protect services from pods.
type priorityHost interface {
	SetPriority(ctx context.Context, p systemd.Priority, moves func(service string) error) error
}

// prioritize gives the control plane priority if the master is a node, and otherwise takes the priority away. The
// units that this moves are restarted in their turn.
func (m *Master) prioritize(ctx context.Context) (err error) {
	host, ok := m.Host.(priorityHost)
	if !ok || m.Node == nil {
		return nil
	}
	p := systemd.Priority{Cores: runtime.NumCPU()}
	if p.Memory, err = m.Node.Reserved(m.Cluster); err != nil {
		if m.Wanted.NodeOptional {
			return nil // Apply finds the same error
		}
		return err
	}
	for _, name := range m.order {
		unit, service := strings.CutSuffix(name, ".service")
		controlPlane := !strings.HasPrefix(unit, master.Podmaster) || ofKubernetes(m.Cluster, unit)
		if p.Memory > 0 && service && controlPlane {
			p.Services = append(p.Services, name)
		}
	}
	return host.SetPriority(ctx, p, func(service string) error {
		if !slices.Contains(m.order, service) {
			return nil // the service is no longer in the configuration
		}
		return m.Journal.MustRestart(service, false)
	})
}

// nodeWithin is how long an optional node may take to register.
const nodeWithin = 2 * time.Minute

func (m *Master) applyNode(ctx context.Context) (string, error) {
	req := NodeRequest{Cluster: m.Cluster, Self: m.Self, Runner: m.Runner, Wanted: m.Wanted}
	if !m.Wanted.NodeOptional {
		return m.Node.Apply(ctx, req)
	}
	short, cancel := context.WithTimeout(ctx, nodeWithin)
	defer cancel()
	note, err := m.Node.Apply(short, req)
	if err != nil && ctx.Err() == nil {
		return "the master serves, but is no node yet (" + err.Error() + "); to continue: hactl bootstrap", nil
	}
	return note, err
}

// checkNode runs the checks for a node. They only warn where a master must be able to step in.
func (m *Master) checkNode(ctx context.Context, ignore []string) (*preflight.Report, error) {
	if m.Node == nil {
		return nil, nil
	}
	if !m.Wanted.NodeOptional && !m.WasSpare {
		return m.Node.Check(ctx, m.Cluster, ignore)
	}
	report, _ := m.Node.Check(ctx, m.Cluster, []string{preflight.All}) // Apply finds the same error
	return report, nil
}

// node makes the master a node if the configuration says so. Otherwise it enables and starts a kubelet and
// the container runtime, if installed. Without a kubelet the runtime is left alone.
func (m *Master) node(ctx context.Context) (string, error) {
	if m.Node != nil {
		note, err := m.applyNode(ctx)
		if err != nil {
			return "", err
		}
		if note != "" {
			more, err := m.moveIntoPods(ctx)
			if err != nil {
				return "", err
			}
			note += more
			if report, err := m.Report(ctx, m.Cluster); err == nil {
				m.awaitOthers(ctx, report) // the status from before has no node
			}
			return note, nil
		}
	}
	if _, err := m.Host.State(ctx, kubeletUnit); errors.Is(err, units.ErrNoUnit) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	started, err := systemd.StartInstalled(ctx, m.Host, append(systemd.ContainerRuntimes(), kubeletUnit)...)
	if err != nil {
		return "", err
	}
	for i := range started {
		started[i] = strings.TrimSuffix(started[i], ".service")
	}
	return steps.List(started) + " enabled and started", nil
}
