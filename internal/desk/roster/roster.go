// Package roster asks a master which nodes the cluster has, and which it has revoked. A worker cannot be asked that: it may
// lie, and even a login gives it something, such as sudo's password. It also keeps a machine in maintenance for as
// long as the desk works on it.
package roster

import (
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
	"github.com/hactl/hactl/internal/kube/revoke"
	"github.com/hactl/hactl/internal/status"
)

// Roster is what the cluster says about its nodes. A list is nil if it is unknown.
type Roster struct {
	Nodes   []string // from an older hactl, also masters and machines in maintenance that are not nodes
	Revoked []string
}

// ErrTooOld is returned, with as much of the Roster as is known, if the master has no means to tell all of it.
var ErrTooOld = errors.New("its hactl is too old to list the revoked nodes, and it has no kubectl")

// limit keeps a cluster that is down from holding up its repair.
const limit = 30 * time.Second

// Ask asks the master's hactl. If that is too old, it asks a kubectl in binDir or in PATH.
func Ask(ctx context.Context, master remote.Runner, binDir string) (Roster, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, exitcode.Errorf(exitcode.Unreachable, "no answer within %v", limit))
	defer cancel()
	r, err := askHactl(ctx, master)
	failed := err != nil && exitcode.Of(err) != exitcode.Usage
	if r.Revoked != nil || failed {
		return r, err
	}
	whole, err := askKubectl(ctx, master, binDir)
	if err != nil {
		return r, cmp.Or(context.Cause(ctx), err)
	}
	return whole, nil
}

func askHactl(ctx context.Context, master remote.Runner) (Roster, error) {
	out, err := remote.Hactl(ctx, master, remote.Command{Args: []string{"maintenance", "ls", "--all", "-o", "json"}})
	if err != nil {
		return Roster{}, cmp.Or(context.Cause(ctx), err)
	}
	var l struct {
		Machines       []status.Maintenance
		Nodes, Revoked []string
	}
	if err := json.Unmarshal(out, &l); err != nil {
		return Roster{}, fmt.Errorf("read what hactl maintenance ls has printed: %w", err)
	}
	if l.Nodes != nil {
		return Roster{l.Nodes, l.Revoked}, nil
	}
	r := Roster{Nodes: []string{}, Revoked: l.Revoked}
	for _, m := range l.Machines { // an older hactl does not say which of them are nodes
		r.Nodes = append(r.Nodes, m.Machine)
	}
	return r, nil
}

const (
	noKubectl = 127
	kubectl   = `kubectl=$(command -v "$1" || command -v kubectl) || exit 127; shift; NO_PROXY='*' exec "$kubectl" "$@"`
	policies  = "validatingadmissionpolicy.admissionregistration.k8s.io"
)

func askKubectl(ctx context.Context, master remote.Runner, binDir string) (Roster, error) {
	out, err := remote.Output(ctx, master, remote.Command{Args: []string{"sh", "-c", kubectl, "sh", path.Join(binDir, "kubectl"),
		"--kubeconfig", layout.Layout{}.Kubeconfig("super-admin"), "get", "nodes," + policies, "-o", "name"}})
	if exit, ran := errors.AsType[*remote.ExitError](err); ran && exit.Code == noKubectl {
		err = ErrTooOld
	}
	r := Roster{Nodes: []string{}, Revoked: []string{}}
	for object := range strings.FieldsSeq(string(out)) {
		if node, ok := strings.CutPrefix(object, "node/"); ok {
			r.Nodes = append(r.Nodes, node)
		} else if node, ok := strings.CutPrefix(object, policies+"/"+revoke.PolicyName("")); ok {
			r.Revoked = append(r.Revoked, node)
		}
	}
	return r, err
}

// Has reports whether the cluster is known to have the node.
func (r Roster) Has(node string) bool { return slices.Contains(r.Nodes, node) }

// Refuses reports whether the node is known to be revoked.
func (r Roster) Refuses(node string) bool { return revoke.Among(r.Revoked, node) }
