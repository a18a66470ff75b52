package bootstrap

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/etcdcluster/etcdtest"
)

// If etcd is out of space, a larger quota helps, but needs a restart. Each member gets its turn,
// and never two at the same time.
func TestTakingTurnsWithoutSpaceInEtcd(t *testing.T) {
	etcd := etcdtest.Start(t, 3, etcdtest.Options{Quota: 2 << 20})
	etcd.Fill(t)
	m1, m2 := newRun(Config{Progress: io.Discard}), newRun(Config{Progress: io.Discard})
	held, err := m1.lock(t.Context(), etcd.Client(), "hactl-etcd.service")
	if err != nil || held == nil {
		t.Fatalf("the first turn: %v, %v", held, err)
	}
	short, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := m2.lock(short, etcd.Client(), "hactl-etcd.service"); err == nil || !errors.Is(short.Err(), context.DeadlineExceeded) {
		t.Errorf("the second turn during the first: %v", err)
	}
	held.Release()
	next, err := m2.lock(t.Context(), etcd.Client(), "hactl-etcd.service")
	if err != nil || next == nil {
		t.Fatalf("the second turn: %v, %v", next, err)
	}
	next.Release()
}
