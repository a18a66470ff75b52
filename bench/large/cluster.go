package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/units/child"
	"github.com/hactl/hactl/test/devcluster"
)

const (
	pods = "/api/v1/namespaces/default/pods"
	// patience replaces the limits under test, so that what exceeds one is still measured.
	patience = time.Hour
)

// bench is the cluster, and what has been measured at its present size.
type bench struct {
	*devcluster.Cluster
	*result
	options options
	api     *devcluster.Client
}

// until calls f until it returns nil.
func until(ctx context.Context, what string, f func() error) error {
	ctx, cancel := context.WithTimeout(ctx, patience/4)
	defer cancel()
	for began := time.Now(); ; {
		err := f()
		if err == nil {
			return nil
		}
		if !sleep.For(ctx, max(20*time.Millisecond, time.Since(began)/50)) {
			return fmt.Errorf("waiting for %s: %w", what, err)
		}
	}
}

// timed records how long f takes.
func (b *bench) timed(name string, f func() error) error {
	began := time.Now()
	if err := f(); err != nil {
		return err
	}
	b.record(name, time.Since(began).Seconds())
	return nil
}

func (b *bench) record(name string, value float64) {
	b.values[name] = value
	fmt.Fprintf(os.Stderr, "%d pods: %s: %.2f\n", b.pods, name, value)
}

// command records how long a command on the first master takes.
func (b *bench) command(ctx context.Context, name string, args ...string) error {
	return b.timed(name, func() error {
		_, err := b.Hactl(ctx, append(args, "--root", filepath.Join(b.Dir, "m1"))...)
		return err
	})
}

func (b *bench) masters() (names []string) {
	for i := range b.Masters {
		names = append(names, fmt.Sprint("m", i+1))
	}
	return names
}

func (b *bench) supervisor(master string) *child.Client {
	return child.NewClient(layout.Layout{Root: filepath.Join(b.Dir, master)}.SupervisorSocket())
}

// ready waits until a port of the ith master answers /readyz.
func (b *bench) ready(ctx context.Context, i, port int) error {
	conf := b.api.TLS.Clone()
	conf.InsecureSkipVerify = true // a scheduler serves with its client certificate
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: conf}, Timeout: 10 * time.Second}
	defer client.CloseIdleConnections()
	url := fmt.Sprintf("https://%s:%d/readyz", b.Address(i+1), port)
	return until(ctx, url, func() error {
		resp, err := client.Get(url)
		if err != nil {
			return err
		}
		if _ = resp.Body.Close(); resp.StatusCode != http.StatusOK {
			return errors.New(resp.Status)
		}
		return nil
	})
}

// settle starts what has stopped, and waits until every cache is full.
func (b *bench) settle(ctx context.Context) error {
	if _, err := b.Up(ctx, "--timeout", patience.String()); err != nil {
		return err
	}
	for i := range b.Masters {
		if b.options.standby == config.StandbyWarm {
			if err := b.ready(ctx, i, config.SchedulerPort); err != nil {
				return err
			}
		}
	}
	return errors.Join(b.schedules(ctx), b.controls(ctx), b.Healthy(ctx))
}

// schedules waits until a new pod is bound.
func (b *bench) schedules(ctx context.Context) error {
	return until(ctx, "the scheduler", func() error {
		_, err := b.api.BindPod(ctx)
		return err
	})
}

// controls waits until the controller manager has acted on a new ReplicaSet, for which it needs all pods.
func (b *bench) controls(ctx context.Context) error {
	const sets = "/apis/apps/v1/namespaces/default/replicasets"
	var set struct {
		Metadata struct{ Name string }
		Status   struct{ ObservedGeneration int }
	}
	err := until(ctx, "a new ReplicaSet", func() error {
		return b.api.Do(ctx, http.MethodPost, sets, `{"metadata":{"generateName":"probe-"},"spec":{"replicas":0,"selector":{"matchLabels":{"app":"probe"}},
			"template":{"metadata":{"labels":{"app":"probe"}},"spec":{"containers":[{"name":"c","image":"none"}]}}}}`, &set)
	})
	if err != nil {
		return err
	}
	return until(ctx, "the controller manager", func() error {
		if err := b.api.Do(ctx, http.MethodGet, sets+"/"+set.Metadata.Name, "", &set); err != nil || set.Status.ObservedGeneration > 0 {
			return err
		}
		return errors.New("not yet")
	})
}

// cutPower stops all processes of the masters, so that they are silent as after a power cut, although the
// kernel still acknowledges packets. The function that it returns kills them.
func (b *bench) cutPower(ctx context.Context, masters ...string) (kill func() error, err error) {
	var pids []int
	for _, m := range masters {
		all, err := b.supervisor(m).Processes(ctx)
		if err != nil {
			return nil, err
		}
		for _, p := range all {
			if p.Main && !slices.Contains(pids, p.PPID) {
				pids = slices.Insert(pids, 0, p.PPID) // the supervisor comes first, or it would act
			}
			pids = append(pids, p.PID)
		}
	}
	send := func(sig syscall.Signal) {
		for _, pid := range pids {
			_ = syscall.Kill(pid, sig) // some end with others
		}
	}
	send(syscall.SIGSTOP)
	return func() error {
		send(syscall.SIGKILL)
		return until(ctx, "the killed processes to end", func() error {
			left, err := b.Processes()
			if err == nil && slices.ContainsFunc(left, func(p devcluster.Process) bool { return slices.Contains(pids, p.PID) }) {
				err = errors.New("some are left")
			}
			return err
		})
	}, nil
}
