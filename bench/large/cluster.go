package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/prometheus/procfs"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units/child"
	"github.com/hactl/hactl/test/devcluster"
)

// patience replaces the limits under test, so that what exceeds one is still measured.
const patience = time.Hour

var masters = []string{"m1", "m2", "m3"}

// bench is the cluster at its present size.
type bench struct {
	*devcluster.Cluster
	size    size
	results *results
	killed  time.Time // when the scheduler was last killed

	tls   *tls.Config                  // the administrator's
	api   map[string]*apiclient.Client // of each master's API server
	locks *etcdlock.Client
}

func (b *bench) layout(master string) layout.Layout {
	return layout.Layout{Root: filepath.Join(b.Dir, master)}
}

func (b *bench) supervisor(master string) *child.Client {
	return child.NewClient(b.layout(master).SupervisorSocket())
}

func (b *bench) url(master string, port int) string {
	return fmt.Sprintf("https://%s:%d", b.Address(slices.Index(masters, master)+1), port)
}

// etcd returns the members' URLs, and an API server's credentials for them: no others may write pods.
func (b *bench) etcd() (urls []string, conf *tls.Config, err error) {
	for _, m := range masters {
		urls = append(urls, b.url(m, 2379))
	}
	file := func(name string) string { return filepath.Join(b.layout(masters[0]).PKI(), name) }
	conf, err = pki.ClientTLS(pki.Files{Cert: file("apiserver-etcd-client.crt"), Key: file("apiserver-etcd-client.key"), CA: file("etcd/ca.crt")})
	return urls, conf, err
}

// connect replaces the clients with new ones, which have the current certificates.
func (b *bench) connect() error {
	b.disconnect()
	admin, err := b.Client()
	if err != nil {
		return err
	}
	b.tls, b.api = admin.TLS, map[string]*apiclient.Client{}
	for _, m := range masters {
		transport := &http.Transport{TLSClientConfig: b.tls.Clone(), ForceAttemptHTTP2: true}
		b.api[m] = apiclient.Over(&http.Client{Transport: transport}, b.url(m, config.Default().APIServer.Port))
	}
	urls, conf, err := b.etcd()
	if err == nil {
		b.locks, err = etcdlock.Dial(etcdlock.Config{Endpoints: urls, TLS: conf})
	}
	return err
}

func (b *bench) disconnect() {
	for _, api := range b.api {
		api.Close()
	}
	if b.locks != nil {
		_ = b.locks.Close()
	}
}

// until calls f until it returns nil.
func until(ctx context.Context, what string, f func() error) error {
	ctx, cancel := context.WithTimeout(ctx, patience/12)
	defer cancel()
	began := time.Now()
	for told := began; ; {
		err := f()
		if err == nil {
			return nil
		}
		if time.Since(told) > 20*time.Second {
			fmt.Fprintf(os.Stderr, "waiting for %s: %v\n", what, err)
			told = time.Now()
		}
		if !sleep.For(ctx, max(20*time.Millisecond, time.Since(began)/50)) {
			return fmt.Errorf("waiting for %s: %w", what, err)
		}
	}
}

func (b *bench) record(name string, value float64) error {
	fmt.Fprintf(os.Stderr, "%s %d pods: %s: %.2f\n", time.Now().Format(time.TimeOnly), b.size.pods, name, value)
	return b.results.add(b.size, name, value)
}

// timed records how long f takes.
func (b *bench) timed(name string, f func() error) error {
	began := time.Now()
	if err := f(); err != nil {
		return err
	}
	return b.record(name, time.Since(began).Round(time.Millisecond).Seconds())
}

// command records how long a command on the first master takes.
func (b *bench) command(ctx context.Context, name string, args ...string) error {
	return b.timed(name, func() error {
		_, err := b.Hactl(ctx, append(args, "--root", b.layout(masters[0]).Root)...)
		return err
	})
}

// ready waits until a port of a master answers /readyz.
func (b *bench) ready(ctx context.Context, master string, port int) error {
	conf := b.tls.Clone()
	conf.InsecureSkipVerify = true // a scheduler serves with its client certificate
	client := apiclient.Over(&http.Client{Transport: &http.Transport{TLSClientConfig: conf}}, b.url(master, port))
	defer client.Close()
	return until(ctx, b.url(master, port), func() error { return client.Do(ctx, http.MethodGet, "/readyz", nil, nil) })
}

// settle waits until every cache is full, and the cluster is healthy.
func (b *bench) settle(ctx context.Context) error {
	for _, m := range masters {
		err := b.ready(ctx, m, config.Default().APIServer.Port)
		if err == nil && b.results.standby == config.StandbyWarm {
			err = b.ready(ctx, m, config.SchedulerPort)
		}
		if err != nil {
			return err
		}
	}
	if err := errors.Join(b.schedules(ctx, masters[0]), b.controls(ctx, masters[0])); err != nil {
		return err
	}
	return until(ctx, "a healthy cluster", func() error {
		_, err := b.Hactl(ctx, "dev", "status")
		return err
	})
}

// create creates an object through a master, and waits until done reports true for it.
func create[T any](ctx context.Context, api *apiclient.Client, path string, spec object, done func(T) bool) error {
	name := fmt.Sprint("probe-", time.Now().UnixNano())
	err := until(ctx, "the creation of "+name, func() error {
		return post(ctx, api, path, object{"metadata": object{"name": name}, "spec": spec})
	})
	if err != nil {
		return err
	}
	return until(ctx, path+"/"+name, func() error {
		var now T
		if err := api.Do(ctx, http.MethodGet, path+"/"+name, nil, &now); err != nil || done(now) {
			return err
		}
		return errors.New("nobody acts on it")
	})
}

// post creates an object, unless an earlier attempt has.
func post(ctx context.Context, api *apiclient.Client, path string, o object) error {
	if err := api.Do(ctx, http.MethodPost, path, o, nil); !apiclient.Is(err, http.StatusConflict) {
		return err
	}
	return nil
}

func smallPod() object {
	return object{"tolerations": []object{{"operator": "Exists"}}, "containers": []object{{"name": "c", "image": "none"}}}
}

// schedules waits until a new pod is bound.
func (b *bench) schedules(ctx context.Context, via string) error {
	type pod struct{ Spec struct{ NodeName string } }
	return create(ctx, b.api[via], pods, smallPod(), func(p pod) bool { return p.Spec.NodeName != "" })
}

// controls waits until the controller manager has acted on a new ReplicaSet, for which it needs all pods.
func (b *bench) controls(ctx context.Context, via string) error {
	type set struct {
		Status struct{ ObservedGeneration int }
	}
	labels := object{"app": "probe"}
	spec := object{"replicas": 0, "selector": object{"matchLabels": labels}, "template": object{"metadata": object{"labels": labels}, "spec": smallPod()}}
	return create(ctx, b.api[via], "/apis/apps/v1/namespaces/default/replicasets", spec, func(s set) bool { return s.Status.ObservedGeneration > 0 })
}

func signalAll(pids []int, sig syscall.Signal) {
	for _, pid := range pids {
		_ = syscall.Kill(pid, sig) // some end with others
	}
}

// killAll kills every process of the cluster, and waits until their ports are free. None notices the end of another.
func (b *bench) killAll(ctx context.Context) error {
	var killed []int
	return until(ctx, "the end of the cluster's processes", func() error {
		left, err := b.Processes()
		if err != nil {
			return err
		}
		var pids []int
		for _, p := range left {
			pids = append(pids, p.PID)
		}
		signalAll(pids, syscall.SIGSTOP)
		signalAll(pids, syscall.SIGKILL)
		if killed = slices.DeleteFunc(append(killed, pids...), ended); len(killed)+len(pids) > 0 {
			return fmt.Errorf("left: %v", killed)
		}
		return nil
	})
}

// ended reports whether all threads of a process have ended. It loses its command line long before its files.
func ended(pid int) bool {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return true
	}
	stat, err := p.Stat()
	return err != nil || (stat.State == "Z" && stat.NumThreads <= 1)
}
