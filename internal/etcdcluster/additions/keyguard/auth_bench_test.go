package keyguard

import (
	"context"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

// BenchmarkWhoMayWrite compares the cost of different ways to protect Kubernetes' keys;
// design/decisions/0016 has the figures. Each one writes 1 KiB as the API server does. The disk is left
// out, so that the difference is visible.
func BenchmarkWhoMayWrite(b *testing.B) {
	for _, way := range []struct {
		name  string
		setUp func(*testing.B, *membertest.Master, *clientv3.Client)
	}{
		{"nothing", func(_ *testing.B, m *membertest.Master, _ *clientv3.Client) { m.Cfg.Kubernetes.AnyClient = true }},
		{"guard", func(*testing.B, *membertest.Master, *clientv3.Client) {}},
		{"etcd's users", func(b *testing.B, _ *membertest.Master, c *clientv3.Client) {
			if c != nil {
				enableAuth(b, c)
			}
		}},
	} {
		ms, ls, _ := membertest.TLSMasters(b, 1)
		way.setUp(b, ms[0], nil)
		membertest.StartAll(ms)
		c := membertest.ClientWith(b, ms[0], ls[0], "apiserver-etcd-client")
		way.setUp(b, ms[0], c)
		for _, writers := range []int{1, 32} {
			b.Run(fmt.Sprintf("%s/writers=%d", way.name, writers), func(b *testing.B) { write(b, c, writers) })
		}
	}
}

func write(b *testing.B, c *clientv3.Client, writers int) {
	value := string(make([]byte, 1024))
	var next atomic.Int64
	done := make(chan error, writers)
	before := processorTime(b)
	b.ResetTimer()
	for range writers {
		go func() {
			for {
				i := next.Add(1)
				if i > int64(b.N) {
					done <- nil
					return
				}
				if _, err := c.Put(b.Context(), fmt.Sprintf("/registry/configmaps/default/%d", i%1000), value); err != nil {
					done <- err
					return
				}
			}
		}()
	}
	for range writers {
		if err := <-done; err != nil {
			b.Error(err)
		}
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "writes/s")
	b.ReportMetric(float64((processorTime(b)-before).Microseconds())/float64(b.N), "cpu-µs/write")
}

// processorTime returns the CPU time of this process, which is client and member. Other
// work on the machine hardly affects it.
func processorTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	must.Do(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// enableAuth gives the API servers' client the rights to Kubernetes' keys, and enables etcd's
// own authentication.
func enableAuth(b *testing.B, c *clientv3.Client) {
	ctx, cancel := context.WithTimeout(b.Context(), membertest.Patience)
	defer cancel()
	for user, role := range map[string]string{"root": "root", etcdconf.APIServerClient: "kubernetes"} {
		must.Get(c.RoleAdd(ctx, role))(b)
		must.Get(c.UserAddWithOptions(ctx, user, "", &clientv3.UserAddOptions{NoPassword: true}))(b)
		must.Get(c.UserGrantRole(ctx, user, role))(b)
	}
	must.Get(c.RoleGrantPermission(ctx, "kubernetes", "/registry/", "/registry0", clientv3.PermissionType(clientv3.PermReadWrite)))(b)
	must.Get(c.AuthEnable(ctx))(b)
}
