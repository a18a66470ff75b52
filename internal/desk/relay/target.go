package relay

import (
	"bytes"
	"cmp"
	"context"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/contexts"
	"github.com/hactl/hactl/internal/desk/identity"
	"github.com/hactl/hactl/internal/desk/remote"
)

// Target is the cluster that a context means.
type Target struct {
	Context contexts.Context
	Cluster *config.Cluster
	Known   contexts.Known
}

// NewTarget reads the context's cluster.yaml.
func NewTarget(getenv func(string) string, c contexts.Context) (Target, error) {
	cluster, err := c.Cluster()
	return Target{c, cluster, contexts.KnownFor(getenv, c.Name)}, err
}

// roleScript prints "master" if hactl and the file $1 exist.
const roleScript = `if command -v hactl >/dev/null && [ -e "$HACTL_ROOT$1" ]; then echo master; else echo; fi`

// identify returns what h is, and whether it is set up as a master. It refuses a machine that belongs to another
// cluster, or has another name in this cluster. A machine in no cluster passes, so that its logs can be read.
func (t Target) identify(ctx context.Context, h *remote.Host, name string) (is identity.Record, master bool, err error) {
	is, role, err := identity.Read(ctx, h, roleScript, layout.Layout{}.Kubeconfig("admin"))
	if err != nil {
		return is, false, err
	}
	switch known := t.Known.Identity(); {
	case is.IsOtherThan(name, t.Cluster.Name):
		err = exitcode.Errorf(exitcode.Refused, "ssh leads to another machine, %s of cluster %s",
			plain.Word(is.Name), plain.Word(cmp.Or(is.Cluster, "unknown"))).
			WithHint("correct the address or ssh.host of %s in %s", name, t.Context.File)
	case is.HasOtherCA(known.CA):
		err = exitcode.Errorf(exitcode.Refused, "it has other keys than cluster %s had at the last command: this is another cluster",
			plain.Word(known.Cluster)).
			WithHint("correct %s; if the cluster was created anew: hactl context add --force %s %[1]s", plain.Word(t.Context.File), t.Context.Name)
	}
	return is, strings.HasPrefix(role, "master\n"), err
}

// trust remembers the CA of the machine that was chosen, which also follows a rotation.
func (t Target) trust(is identity.Record) {
	if is.Name != "" && len(is.CA) > 0 && !bytes.Equal(is.CA, t.Known.Identity().CA) {
		t.Known.Keep(contexts.Identity{Cluster: t.Cluster.Name, CA: is.CA})
	}
}

// Verify returns an error unless h may be the cluster's machine of that name.
func (t Target) Verify(ctx context.Context, h *remote.Host, name string) error {
	is, _, err := t.identify(ctx, h, name)
	if err == nil {
		t.trust(is)
	}
	return err
}
