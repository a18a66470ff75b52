package etcdcluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// While a member is defragmented, it answers no reads. Its metrics say so for hactl's watchdog,
// and it still pings systemd's watchdog.
func TestDefragmentationIsTold(t *testing.T) {
	ms := membertest.NewMasters(t, 1)
	ms[0].WriteIntent(ms)
	cfg := ms[0].Cfg
	var fed atomic.Int64
	ready := make(chan struct{})
	cfg.WatchdogEvery = 50 * time.Millisecond
	cfg.Notify = func(s string) {
		switch s {
		case "WATCHDOG=1":
			fed.Add(1)
		case "READY=1":
			close(ready)
		}
	}
	member := must.Get(New(cfg))(t)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- member.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	select {
	case <-ready:
	case err := <-ended:
		ended <- err
		t.Fatal("it does not serve")
	}

	// Wait until the new member has written its entry about itself. Nothing can be written
	// during the read below, and etcd would then accept no clients.
	server := member.server.Load()
	testwait.For(t, "the cluster to know its version", membertest.Patience, func() error {
		if c, s := server.ClusterVersion(), server.StorageVersion(); c == nil || s == nil || c.Minor < 7 || s.Minor < 7 {
			return fmt.Errorf("cluster %v, storage %v", c, s)
		}
		return nil
	})
	// With nothing left to commit, etcd does not commit during the read below: that would block
	// new readers before the defragmentation does.
	server.Backend().ForceCommit()
	// A defragmentation waits for present readers, and blocks new ones.
	reader := server.Backend().ReadTx()
	reader.RLock()
	finished := sync.OnceFunc(reader.RUnlock)
	defer finished() // else the member would never close
	client, defragmented := ms[0].Client(), make(chan error, 1)
	go func() {
		_, err := client.Defragment(ctx, cfg.ClientURL)
		defragmented <- err
	}()
	testwait.For(t, "the member to say what it does", membertest.Patience, func() error {
		text, err := get(ctx, cfg.MetricsURL+"/metrics")
		if err != nil {
			return err
		}
		for gauge := range etcdadmin.WorkGauges() {
			if !strings.Contains(text, "\n"+gauge+" ") {
				t.Fatalf("etcd has no gauge %s", gauge)
			}
		}
		if !strings.Contains(text, "\netcd_disk_defrag_inflight 1\n") {
			return errors.New("no defragmentation is told")
		}
		return nil
	})
	short, stop := context.WithTimeout(ctx, 300*time.Millisecond)
	defer stop()
	if _, err := get(short, cfg.MetricsURL+"/livez"); err == nil {
		t.Error("it answers a read: this is no defragmentation")
	}
	before := fed.Load()
	testwait.For(t, "systemd's watchdog to be fed on", membertest.Patience, func() error {
		if n := fed.Load() - before; n < 5 {
			return fmt.Errorf("%d times", n)
		}
		return nil
	})
	finished()
	if err := <-defragmented; err != nil {
		t.Error(err)
	}
	if _, err := get(ctx, cfg.MetricsURL+"/livez"); err != nil {
		t.Errorf("after it: %v", err)
	}
}

func get(ctx context.Context, url string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	req.Close = true // so that no connection outlives the test
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, body)
	}
	return string(body), err
}
