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
	ok := func(_ any, err error) {
		t.Helper()
		must.Do(t, err)
	}
	dir := t.TempDir()
	store, err := pki.New(pki.Config{Dir: dir})
	ok(store, err)
	leaves := pki.Leaves{Self: pki.Master{Name: "m1", Address: "127.0.0.1"}, ServiceIP: "10.96.0.1"}
	ok(store.EnsureCAs())
	ok(store.EnsureLeaves(leaves))
	file, err := os.Open(filepath.Join(dir, pki.LeasesFile))
	ok(file, err)
	defer file.Close()
	open := fmt.Sprintf("/dev/fd/%d", file.Fd())
	before, err := tls.LoadX509KeyPair(open, open)
	ok(before, err)

	ok(store.Renew(pki.Renewal{NewKeys: true}))
	if now, err := tls.LoadX509KeyPair(open, open); err != nil || now.Leaf.Equal(before.Leaf) || deleted(open) {
		t.Errorf("it does not follow a renewal with a new key: %v, deleted: %v", err, deleted(open))
	}
	ok(nil, os.Remove(file.Name()))
	ctx, stop := UntilDeleted(t.Context(), open, slog.New(slog.DiscardHandler))
	defer stop()
	<-ctx.Done()
	ok(store.EnsureLeaves(leaves))
	ok(tls.LoadX509KeyPair(file.Name(), file.Name()))
}
