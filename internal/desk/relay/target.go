package relay

import (
	"bytes"
	"cmp"
	"context"
	"errors"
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

// describe prints the files that follow $1, a line of base64 for each, and then whether $1 and hactl exist.
const describe = `admin=$1; shift; for f; do [ ! -e "$HACTL_ROOT$f" ] || base64 <"$HACTL_ROOT$f" | tr -d '\n'; echo; done; ` +
	`if command -v hactl >/dev/null && [ -e "$HACTL_ROOT$admin" ]; then echo master; else echo; fi`

// look returns what h is, and whether it is set up as a master. It refuses a machine that belongs to another
// cluster, or has another name in this one. A machine in no cluster passes, so that its logs can be read.
func (t Target) look(ctx context.Context, h *remote.Host, name string) (is identity.Record, master bool, err error) {
	files := identity.Files()
	out, err := h.Output(ctx, append([]string{"sh", "-c", describe, "sh", layout.Layout{}.Kubeconfig("admin")}, files...)...)
	said := strings.Split(string(out), "\n")
	if err != nil || len(said) <= len(files) {
		return is, false, cmp.Or(err, errors.New("its description of itself is incomplete"))
	}
	is, master = identity.Parse(said), said[len(files)] == "master"
	switch known := t.Known.Identity(); {
	case cmp.Or(is.Name, name) != name || cmp.Or(is.Cluster, t.Cluster.Name) != t.Cluster.Name:
		err = exitcode.Errorf(exitcode.Refused, "ssh leads to another machine, %s of cluster %s", plain.Word(is.Name), plain.Word(cmp.Or(is.Cluster, "unknown"))).
			WithHint("correct the address or ssh.host of %s in %s", name, t.Context.File)
	case len(known.CA) > 0 && len(is.CA) > 0 && !is.HasKeysOf(known.CA):
		err = exitcode.Errorf(exitcode.Refused, "it has other keys than cluster %s had at the last command: this is another cluster", plain.Word(known.Cluster)).
			WithHint("correct %s; if the cluster was created anew: hactl context add --force %s %[1]s", plain.Word(t.Context.File), t.Context.Name)
	}
	return is, master, err
}

// trust remembers the CA of the machine that was chosen, which also follows a rotation.
func (t Target) trust(is identity.Record) {
	if is.Name != "" && len(is.CA) > 0 && !bytes.Equal(is.CA, t.Known.Identity().CA) {
		t.Known.Keep(contexts.Identity{Cluster: t.Cluster.Name, CA: is.CA})
	}
}

// Verify returns an error unless h may be the cluster's machine of that name.
func (t Target) Verify(ctx context.Context, h *remote.Host, name string) error {
	is, _, err := t.look(ctx, h, name)
	if err == nil {
		t.trust(is)
	}
	return err
}
