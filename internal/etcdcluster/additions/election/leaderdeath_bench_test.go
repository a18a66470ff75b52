package election

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

// BenchmarkLostLeader kills, freezes or stops the leader, writes through another member immediately, and
// measures how long that takes; after a SIGTERM, the longest of all writes until the leader is gone.
// design/decisions/0017 has the figures. HACTL_BUSY=20 runs so many other processes that want a whole
// processor. HACTL_NICE=-10 gives the members the priority of their unit, which needs root.
//
//	go test -run - -bench LostLeader -benchtime 200x ./internal/etcdcluster/additions/election
func BenchmarkLostLeader(b *testing.B) {
	all := b // the member must outlive the sub-benchmark in which it was killed
	ms := membertest.NewMasters(b, 3)
	procs := map[*membertest.Master]*membertest.Process{}
	for _, m := range ms {
		procs[m] = membertest.StartProcess(b, m, ms)
	}
	keepBusy(b)
	for _, fault := range []syscall.Signal{syscall.SIGKILL, syscall.SIGSTOP, syscall.SIGTERM} {
		b.Run(fault.String(), func(b *testing.B) {
			var took []time.Duration
			for b.Loop() {
				for _, m := range ms {
					m.WaitServing()
				}
				leader := membertest.LeaderOfProcesses(b, ms)
				cl := ms[(slices.Index(ms, leader)+1)%len(ms)].Client()
				create := func(n int) {
					key := fmt.Sprint(fault, b.N, len(took), n)
					resp, err := cl.Txn(b.Context()).If(clientv3.Compare(clientv3.ModRevision(key), "=", 0)).Then(clientv3.OpPut(key, "v")).Commit()
					if err != nil || !resp.Succeeded {
						b.Fatal(resp, err)
					}
				}
				create(-1) // a member's very first one also writes its fence, which takes 0.5 s if it is lost
				began := time.Now()
				must.Do(b, procs[leader].Cmd.Process.Signal(fault))
				var longest time.Duration
				for n := 0; n == 0 || fault == syscall.SIGTERM && !procs[leader].Ended(); n++ {
					create(n)
					longest, began = max(longest, time.Since(began)), time.Now()
				}
				took = append(took, longest)
				_ = cl.Close() // hundreds of old clients would connect again after each kill, and keep the next one waiting
				if fault == syscall.SIGSTOP {
					_ = procs[leader].Cmd.Process.Signal(syscall.SIGCONT)
					continue
				}
				<-procs[leader].Done
				procs[leader] = membertest.RunProcess(all, leader)
			}
			slices.Sort(took)
			for name, at := range map[string]int{"p50-ms": len(took) / 2, "p99-ms": len(took) * 99 / 100, "max-ms": len(took) - 1} {
				b.ReportMetric(float64(took[at].Microseconds())/1000, name)
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

// BenchmarkFalseElections counts the elections while no member fails.
//
//	HACTL_BUSY=20 go test -run - -bench FalseElections -benchtime 1h -timeout 2h ./internal/etcdcluster/additions/election
func BenchmarkFalseElections(b *testing.B) {
	ms := membertest.NewMasters(b, 3)
	for _, m := range ms {
		membertest.StartProcess(b, m, ms)
	}
	for _, m := range ms {
		m.WaitServing()
	}
	cl := ms[0].Client()
	term := func() uint64 {
		resp := must.Get(cl.Put(b.Context(), "key", "value"))(b)
		return resp.Header.RaftTerm
	}
	keepBusy(b)
	first, last := term(), uint64(0)
	for b.Loop() {
		last = term()
		<-time.After(100 * time.Millisecond)
	}
	b.ReportMetric(float64(last-first), "elections")
}

// keepBusy starts the processes of HACTL_BUSY.
func keepBusy(b *testing.B) {
	b.Helper()
	n, _ := strconv.Atoi(os.Getenv("HACTL_BUSY"))
	for range n {
		cmd := exec.CommandContext(b.Context(), "sh", "-c", "while :; do :; done")
		must.Do(b, cmd.Start())
		b.Cleanup(func() { _ = cmd.Wait() })
	}
}
