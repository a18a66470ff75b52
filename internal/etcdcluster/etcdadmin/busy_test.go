package etcdadmin

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/testwait"
)

// On a young cluster, the first scheduled backup is under way when an administrator tries the commands.
func TestDefragWaitsForASnapshot(t *testing.T) {
	t.Parallel()
	m := membertest.NewMaster(t, "m1")
	membertest.StartAll([]*membertest.Master{m})
	for i := range 8 { // more than the socket's buffer
		membertest.MustPut(t, m, fmt.Sprint("k", i), strings.Repeat("v", 1<<20))
	}
	testwait.For(t, "the socket", membertest.Patience, func() error { _, err := os.Stat(etcddata.OwnSocket(m.Cfg.StateDir)); return err })
	waiting, ended := make(chan string, 1), make(chan error, 1)
	admin := New(Config{Endpoints: []string{m.Cfg.ClientURL}, Waiting: func(why string) { waiting <- why }})
	ctx, cancel := context.WithCancel(membertest.Within(t))
	defer cancel()
	done := 0
	err := new(Snapshot).receiveOwn(ctx, m.Cfg.StateDir, func(int64) (io.Writer, error) {
		go func() { ended <- admin.Defrag(ctx, func(Defragmented) { done++ }) }()
		select {
		case why := <-waiting:
			if why != "m1: a snapshot of this member is being read" {
				t.Errorf("it waits for %q", why)
			}
			return io.Discard, nil
		case err := <-ended:
			return nil, fmt.Errorf("it does not wait: %w", err)
		}
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err != nil || done != 1 {
		t.Errorf("%d members were defragmented: %v", done, err)
	}
}
