package rotation

import (
	"context"
	"fmt"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/test/etcdtest"
)

// killed is the panic that stands for SIGKILL.
type killed struct{}

// process is a command or agent that is killed at a chosen step: just before or just after one of
// its writes to etcd.
type process struct {
	clientv3.KV
	steps, killAt int
}

func (p *process) step() {
	if p.steps++; p.steps == p.killAt {
		panic(killed{})
	}
}

func (p *process) Put(ctx context.Context, key, value string, opts ...clientv3.OpOption) (*clientv3.PutResponse, error) {
	p.step()
	defer p.step()
	return p.KV.Put(ctx, key, value, opts...)
}

func (p *process) Txn(ctx context.Context) clientv3.Txn { return processTxn{p.KV.Txn(ctx), p} }

// processTxn is a transaction of a process.
type processTxn struct {
	clientv3.Txn
	p *process
}

func (t processTxn) If(cs ...clientv3.Cmp) clientv3.Txn { return processTxn{t.Txn.If(cs...), t.p} }
func (t processTxn) Then(ops ...clientv3.Op) clientv3.Txn {
	return processTxn{t.Txn.Then(ops...), t.p}
}

func (t processTxn) Commit() (*clientv3.TxnResponse, error) {
	t.p.step()
	defer t.p.step()
	return t.Txn.Commit()
}

// run calls f with an etcd client that counts the process's steps. It reports whether the process
// was killed.
func (p *process) run(client *clientv3.Client, f func(*clientv3.Client)) (wasKilled bool) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case killed:
			wasKilled = true
		default:
			panic(r)
		}
	}()
	own := clientv3.NewCtxClient(client.Ctx())
	p.KV = client.KV
	own.KV, own.Watcher = p, client.Watcher
	f(own)
	return false
}

// The command is killed before and after each of its writes, and then run again.
func TestTheCommandIsKilledAtEachStep(t *testing.T) {
	client := etcdtest.Shared(t).Client()
	killAt := 0
	for wasKilled := true; wasKilled; {
		killAt++
		c := clusterOf(t, client, fmt.Sprint("command", killAt), "m1", "m2")
		c.agents(c.names...)
		var said []string
		var err error
		wasKilled = (&process{killAt: killAt}).run(client, func(own *clientv3.Client) { said, err = c.rotateIn(t.Context(), c.storeOf(own)) })
		if wasKilled {
			said, err = c.rotate(t.Context())
		}
		if err != nil {
			t.Errorf("killed at step %d: %v: %q", killAt, err, said)
		}
		c.want("new")
	}
	if killAt <= 10 { // five writes: trust, issue, the time of Used, alone, done
		t.Errorf("it has only %d steps", killAt)
	}
}

// A master's agent is killed in the same way, and its supervisor starts it again.
func TestAnAgentIsKilledAtEachStep(t *testing.T) {
	client := etcdtest.Shared(t).Client()
	killAt := 0
	for wasKilled := true; wasKilled; {
		killAt++
		c := clusterOf(t, client, fmt.Sprint("agent", killAt), "m1", "m2")
		c.agents("m1")
		ctx, stop := context.WithCancel(t.Context())
		var agent sync.WaitGroup
		agent.Go(func() {
			p := &process{killAt: killAt}
			wasKilled = p.run(client, func(own *clientv3.Client) {
				c.storeOf(own).Follow(ctx, "m2", func(_ context.Context, o Spec) error {
					p.step()
					defer p.step()
					return c.install("m2", o)
				})
			})
			c.store().Follow(ctx, "m2", func(_ context.Context, o Spec) error { return c.install("m2", o) })
		})
		said, err := c.rotate(t.Context())
		stop()
		agent.Wait()
		if err != nil {
			t.Errorf("killed at step %d: %v: %q", killAt, err, said)
		}
		c.want("new")
	}
	if killAt <= 12 { // the files and the report of trust, issue and alone
		t.Errorf("it has only %d steps", killAt)
	}
}
