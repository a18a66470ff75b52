package etcdlock

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/internal/config/layout"
)

// ErrNotOurs is returned for a name whose keys would lie among those of another program.
var ErrNotOurs = errors.New("these keys are not for singletons")

// Usable returns an error if no podmaster may use the name. Besides the names that Prefix
// refuses, these are paths in hactl's own directory, and in the usual directory of Kubernetes, where
// one foreign key makes every list of a kind of objects fail.
func Usable(name string) error {
	prefix, err := Prefix(name)
	if err != nil {
		return err
	}
	in := func(dir string) bool { return strings.HasPrefix(prefix, dir) }
	switch {
	case in("/registry/"):
		return fmt.Errorf("key %q: %w: Kubernetes keeps its objects in /registry; give a name without a slash, or another path", name, ErrNotOurs)
	case in(layout.KeyRoot) && !in(Root):
		return fmt.Errorf("key %q: %w: hactl keeps its own in /hactl; give a name without a slash, or another path", name, ErrNotOurs)
	}
	if other, ok := waitingFor(prefix); ok {
		return fmt.Errorf("key %q: %w: whoever waits for the singleton %s is listed there; choose a key that does not end in \"waiting\"",
			name, ErrNotOurs, nameOf(other))
	}
	return nil
}

// CheckPrefix returns ErrNotOurs if the singleton's keys would lie below the prefix of an API server,
// whatever its --etcd-prefix is. It recognises such a prefix by the namespace kube-system.
func (l *Lock) CheckPrefix(ctx context.Context) error {
	if strings.HasPrefix(l.prefix, Root) {
		return nil
	}
	req := &etcdserverpb.TxnRequest{}
	var dirs []string
	for dir := path.Clean(l.prefix); dir != "/"; dir = path.Dir(dir) {
		dirs = append(dirs, dir)
		req.Success = append(req.Success, &etcdserverpb.RequestOp{Request: &etcdserverpb.RequestOp_RequestRange{
			RequestRange: &etcdserverpb.RangeRequest{Key: []byte(dir + "/namespaces/kube-system"), CountOnly: true},
		}})
	}
	resp, err := l.c.txn(ctx, noRetry, req)
	switch {
	case anyStatus(err, func(s *status.Status) bool { return s.Code() == codes.PermissionDenied }):
		return nil // a client that may not read there may not write there either
	case err != nil:
		return fmt.Errorf("etcd: look around %s: %w", l.name, err)
	}
	for i, r := range resp.Responses {
		if r.GetResponseRange().GetCount() > 0 {
			return fmt.Errorf("key %q: %w: Kubernetes keeps its objects in %s", l.name, ErrNotOurs, dirs[i])
		}
	}
	return nil
}
