package etcdlock

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
)

func TestAnOpenKeyFollowsRenewalsUntilItIsDeleted(t *testing.T) {
	dir := t.TempDir()
	store := must.Get(pki.New(pki.Config{Dir: dir}))(t)
	leaves := pki.Leaves{Self: pki.Master{Name: "m1", Address: "127.0.0.1"}, ServiceIP: "10.96.0.1"}
	must.Get(store.EnsureCAs())(t)
	must.Get(store.EnsureLeaves(leaves))(t)
	file := must.Get(os.Open(filepath.Join(dir, pki.LeasesFile)))(t)
	defer file.Close()
	open := fmt.Sprintf("/dev/fd/%d", file.Fd())
	before := must.Get(tls.LoadX509KeyPair(open, open))(t)

	must.Get(store.Renew(pki.Renewal{NewKeys: true}))(t)
	if now, err := tls.LoadX509KeyPair(open, open); err != nil || now.Leaf.Equal(before.Leaf) || deleted(open) {
		t.Errorf("it does not follow a renewal with a new key: %v, deleted: %v", err, deleted(open))
	}
	must.Do(t, os.Remove(file.Name()))
	ctx, stop := UntilDeleted(t.Context(), open, slog.New(slog.DiscardHandler))
	defer stop()
	<-ctx.Done()
	must.Get(store.EnsureLeaves(leaves))(t)
	must.Get(tls.LoadX509KeyPair(file.Name(), file.Name()))(t)
}
