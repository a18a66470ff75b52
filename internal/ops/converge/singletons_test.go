package converge

import (
	"context"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/journal"
)

// remover is a fake systemd that has these unit files.
type remover struct {
	runner
	have []string
}

func (r *remover) Rendered() ([]string, error) { return r.have, nil }

func (r *remover) Remove(_ context.Context, names ...string) error {
	r.calls = append(r.calls, "remove "+strings.Join(names, " "))
	return nil
}

func TestASingletonGoesWithItsEntry(t *testing.T) {
	const kept, gone = "podmaster@kept.service", "podmaster@gone.service"
	for want, rendered := range map[string][]string{
		"stop " + gone + ", remove " + gone + ", start " + Target: {Socket, kept},
		"start " + Target: {apiServerUnit}, // as in an upgrade of Kubernetes
	} {
		l := layout.Layout{Root: t.TempDir()}
		sd := &remover{have: []string{Socket, etcdUnit, kept, gone, "podmaster@kube-scheduler.service", "podmaster@kube-controller-manager.service"}}
		r := New(Config{Layout: l, Host: sd})
		r.Cluster, r.order = &config.Cluster{}, rendered
		r.Journal, _ = open(t, l, journal.CommandBootstrap)
		_, err := r.start(t.Context())
		r.Journal.Close()
		if got := strings.Join(sd.calls, ", "); err != nil || got != want {
			t.Errorf("%s (%v), want %s", got, err, want)
		}
	}
}
