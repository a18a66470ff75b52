// Command defrag measures the effect on clients while three etcd members are defragmented:
// hactl's with `hactl etcd defrag` and with `etcdctl defrag --cluster`, and stock ones with the
// latter. Each member has two clients that use only this member, like a kube-apiserver: one
// writes, and one reads, without pauses. The command prints the longest time that each of them
// waited.
//
//	make build && go run ./tools/kubebin peers
//	go run ./bench/defrag -peers "$(go run ./tools/kubebin --where peers)"
//
// `make bench-defrag` does all of this.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/bench/internal/members"
)

type options struct {
	hactl, peers string
	size         int64 // bytes of data in each member
}

func main() {
	var o options
	flag.StringVar(&o.hactl, "hactl", "bin/hactl", "path of hactl")
	flag.StringVar(&o.peers, "peers", "", "folder that contains etcd and etcdctl")
	mib := flag.Int64("size", 1024, "MiB of data in each member")
	flag.Parse()
	o.size = *mib << 20
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "bench/defrag:", err)
		stop()
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	hactl, err := filepath.Abs(o.hactl)
	if err != nil {
		return err
	}
	etcdctl := filepath.Join(o.peers, "etcdctl")
	for _, c := range []struct {
		members string
		program string // of the members
		rounds  [][]string
	}{
		{"hactl's members", hactl, [][]string{{hactl, "etcd", "defrag"}, {etcdctl, "defrag", "--cluster", "--command-timeout=10m"}}},
		{"stock members", filepath.Join(o.peers, "etcd"), [][]string{{etcdctl, "defrag", "--cluster", "--command-timeout=10m"}}},
	} {
		if err := measure(ctx, o, c.members, c.program, c.rounds); err != nil {
			return fmt.Errorf("%s: %w", c.members, err)
		}
	}
	return nil
}

func measure(ctx context.Context, o options, name, program string, rounds [][]string) (err error) {
	c, err := members.Start(ctx, program, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	if err := fill(ctx, c, o.size); err != nil {
		return err
	}
	for _, command := range rounds {
		cmd := exec.CommandContext(ctx, command[0], command[1:]...)
		cmd.Env = append(os.Environ(), c.Env()...)
		waits, took, err := underLoad(ctx, c, func() error {
			out, err := cmd.CombinedOutput()
			if err != nil {
				return fmt.Errorf("%s: %w: %s", cmd, err, out)
			}
			return nil
		})
		if err != nil {
			return err
		}
		fmt.Printf("%-16s %-26s %5d MiB  took %6.1f s  longest write %7s  longest read %7s  failed %d\n",
			name, filepath.Base(command[0])+" "+strings.Join(command[1:min(3, len(command))], " "), o.size>>20, took.Seconds(),
			waits.write.Round(time.Millisecond), waits.read.Round(time.Millisecond), waits.failed.Load())
		if waits.last != nil {
			fmt.Println("  last failure:", waits.last)
		}
	}
	return nil
}

// fill writes size bytes as objects of 16 KiB, similar to those of Kubernetes.
func fill(ctx context.Context, c *members.Cluster, size int64) error {
	const object = 16 << 10
	value := strings.Repeat("x", object)
	cl, err := c.Client(c.URLs...)
	if err != nil {
		return err
	}
	defer cl.Close()
	var next atomic.Int64
	errs := make([]error, 32)
	var writers sync.WaitGroup
	for i := range errs {
		writers.Go(func() {
			for n := next.Add(1); n <= size/object && errs[i] == nil; n = next.Add(1) {
				_, errs[i] = cl.Put(ctx, fmt.Sprintf("/registry/configmaps/bench/%d", n), value)
			}
		})
	}
	writers.Wait()
	return errors.Join(errs...)
}

type waits struct {
	mu          sync.Mutex
	write, read time.Duration
	failed      atomic.Int64
	last        error // of the failed calls
}

func (w *waits) note(longest *time.Duration, took time.Duration, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.failed.Add(1)
		w.last = err
	}
	*longest = max(*longest, took)
}

// underLoad calls work while each member's clients write and read.
func underLoad(ctx context.Context, c *members.Cluster, work func() error) (*waits, time.Duration, error) {
	w := &waits{}
	var clients sync.WaitGroup
	stop := make(chan struct{})
	busy := func(longest *time.Duration, call func() error) {
		clients.Go(func() {
			tick := time.NewTicker(5 * time.Millisecond)
			defer tick.Stop()
			for {
				select {
				case <-stop:
					return
				case <-tick.C:
				}
				began := time.Now()
				err := call()
				w.note(longest, time.Since(began), err)
			}
		})
	}
	for i, url := range c.URLs {
		cl, err := c.Client(url)
		if err != nil {
			return nil, 0, err
		}
		defer cl.Close()
		key := fmt.Sprintf("/registry/leases/bench/%d", i)
		first, err := cl.Put(ctx, key, "")
		if err != nil {
			return nil, 0, err
		}
		revision := first.Header.Revision
		unsure := false               // a write that failed may have been applied
		busy(&w.write, func() error { // like Kubernetes
			resp, err := cl.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", revision)).
				Then(clientv3.OpPut(key, "x")).Else(clientv3.OpGet(key)).Commit()
			switch {
			case err != nil:
				unsure = true
				return err
			case resp.Succeeded:
				revision = resp.Header.Revision
			case unsure:
				revision = resp.Responses[0].GetResponseRange().Kvs[0].ModRevision
			default:
				return fmt.Errorf("%s has changed, although nobody changed it", key)
			}
			unsure = false
			return nil
		})
		busy(&w.read, func() error { _, err := cl.Get(ctx, key); return err })
	}
	began := time.Now()
	err := work()
	took := time.Since(began)
	close(stop)
	clients.Wait()
	return w, took, err
}
