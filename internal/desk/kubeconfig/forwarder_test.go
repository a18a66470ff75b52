package kubeconfig

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// desk is client-go with a written file, whose plugin and forwarder are real processes.
type desk struct {
	t             *testing.T
	path, address string
	client        *http.Client
}

func newDesk(t *testing.T, o Options) desk {
	write(t, o, true)
	conf := must.Get(clientcmd.BuildConfigFromFlags("", o.Path))(t)
	conf.Timeout = time.Minute
	d := desk{t, o.Path, loopback(conf.Host), must.Get(rest.HTTPClientFor(conf))(t)}
	t.Cleanup(d.kill)
	return d
}

// kill ends the file's forwarder, if there is one.
func (d desk) kill() {
	if a, err := greet(context.Background(), d.address, d.path); err == nil {
		syscall.Kill(a.Forwarder, syscall.SIGKILL)
		testwait.For(d.t, "the port", time.Minute, func() error {
			l, err := net.Listen("tcp", d.address)
			if err == nil {
				l.Close()
			}
			return err
		})
	}
}

// watch returns the master that serves a watch, and a function that returns when that has ended.
func (d desk) watch() (master string, end func()) {
	d.t.Helper()
	resp := must.Get(d.client.Get("https://" + d.address + "/watch"))(d.t)
	d.t.Cleanup(func() { resp.Body.Close() })
	line, _ := bufio.NewReader(resp.Body).ReadString('\n')
	master, user, _ := strings.Cut(line, " ")
	if user != "kubernetes-admin\n" {
		d.t.Fatalf("the server says %q", line)
	}
	return master, func() {
		if _, err := io.ReadAll(resp.Body); os.IsTimeout(err) || strings.Contains(err.Error(), "connection lost") {
			d.t.Fatalf("the watch has hung until the client gave up: %v", err)
		}
	}
}

func (d desk) credential() error {
	return credential(d.t.Context(), d.path, func(string) string { return "" }, io.Discard)
}

func TestOneMasterAfterAnotherIsLost(t *testing.T) {
	k := newKeys(t)
	o := k.options(t)
	servers, names := k.serveAll(t, o), map[string]int{"m1": 0, "m2": 1, "m3": 2}
	d := newDesk(t, o)
	first, end := d.watch()
	servers[names[first]].off.Store(true)
	end()
	second, end := d.watch()
	servers[names[second]].http.Close() // while the first is still silent
	end()
	third, _ := d.watch()
	if first == second || third == first || third == second {
		t.Errorf("served by %s, %s and %s", first, second, third)
	}

	// All are gone, and the file names a new one, of which the forwarder learns.
	for _, s := range servers {
		s.http.Close()
	}
	if err := d.credential(); exitcode.Of(err) != exitcode.Unreachable || !strings.Contains(err.Error(), "m3: ") {
		t.Errorf("without masters: %v", err)
	}
	o.Cluster.Masters[0].Name, o.Cluster.Masters[0].Address = "m4", "127.203.39.4"
	k.serve(t, "m4", o.Cluster.BalancerAddress(o.Cluster.Masters[0]))
	if last, _ := newDesk(t, o).watch(); last != "m4" {
		t.Errorf("served by %s", last)
	}
}

func TestAStrangerAndAServerThatIsNotReadyArePassedOver(t *testing.T) {
	k := newKeys(t)
	o := k.options(t)
	servers := k.serveAll(t, o)
	servers[0].Close()
	newKeys(t).serve(t, "another cluster", servers[0].Addr().String())
	servers[1].notReady.Store(true)
	if master, _ := newDesk(t, o).watch(); master != "m3" {
		t.Errorf("served by %s", master)
	}
}

func TestThroughSSH(t *testing.T) {
	k, bin := newKeys(t), t.TempDir()
	o := k.options(t)
	for _, s := range k.serveAll(t, o) { // their own addresses refuse
		s.Close()
	}
	must.Do(t, os.Symlink(must.Get(os.Executable())(t), filepath.Join(bin, "ssh")))
	t.Setenv("PATH", bin)
	t.Setenv("BEHIND_second", k.serve(t, "m2", "127.0.0.1:0").Addr().String())
	o.Cluster.Masters[0].SSH.Host, o.Cluster.Masters[1].SSH.Host = "first", "second"
	if master, _ := newDesk(t, o).watch(); master != "m2" {
		t.Errorf("served by %s", master)
	}
}

func TestPluginsShareOneForwarderAndReplaceAKilledOne(t *testing.T) {
	k := newKeys(t)
	o := k.options(t)
	k.serveAll(t, o)
	d := newDesk(t, o)
	for range 2 {
		var plugins sync.WaitGroup
		for range 8 {
			plugins.Go(func() {
				if err := d.credential(); err != nil {
					t.Error(err)
				}
			})
		}
		plugins.Wait()
		d.kill()
	}
	other := &http.Server{}
	go other.Serve(must.Get(net.Listen("tcp", d.address))(t))
	defer other.Close()
	if err, _ := errors.AsType[*exitcode.Error](d.credential()); err == nil || !errors.Is(err, errTaken) ||
		!strings.HasPrefix(err.Hint, "kubectl config set-cluster prod ") {
		t.Errorf("with the port taken: %v", err)
	}
}

func TestAnExpiredCertificateIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKeys(t)
		o := k.options(t)
		write(t, o, true)
		time.Sleep(7 * pki.DefaultRenewBefore)
		must.Fail(t, (desk{t: t, path: o.Path}).credential(), "it expired at")
	})
}

func TestAnIdleForwarderLeaves(t *testing.T) {
	(&forwarder{idle: time.Millisecond}).run(t.Context(), must.Get(net.Listen("tcp", "127.0.0.1:0"))(t))
	if t.Context().Err() != nil || lease >= idleLimit {
		t.Error("a client may count on a forwarder that has left")
	}
}

func TestPick(t *testing.T) {
	for _, c := range []struct {
		routes, want string
		took         time.Duration
	}{
		{"ready ready2", "ready", 0}, {"refuses ready", "ready", 0}, {"silent silent ready", "ready", 2 * headStart},
		{"unready silent", "unready", readyLimit}, {"unready ready", "ready", 0}, {"silent refuses", "", pickLimit},
	} {
		synctest.Test(t, func(t *testing.T) {
			var routes []*route
			for name := range strings.FieldsSeq(c.routes) {
				routes = append(routes, &route{name: name})
			}
			began := time.Now()
			got, _ := pick(t.Context(), routes, func(ctx context.Context, r *route) error {
				if r.name == "silent" {
					sleep.For(ctx, time.Hour)
				}
				return map[string]error{"refuses": syscall.ECONNREFUSED, "silent": ctx.Err(), "unready": errNotReady}[r.name]
			})
			if got == nil {
				got = &route{}
			}
			if got.name != c.want || time.Since(began) != c.took {
				t.Errorf("%s: %q after %v", c.routes, got.name, time.Since(began))
			}
		})
	}
}

// Each piece of evidence alone saves the connections.
func TestLost(t *testing.T) {
	silent := func() evidence {
		return evidence{
			probe: func(time.Duration) error { return context.DeadlineExceeded }, received: func() bool { return false },
			other: func() (time.Duration, bool) { return time.Second, true },
		}
	}
	if !lost(silent()) {
		t.Error("a silent master is kept, although another is ready")
	}
	for name, save := range map[string]func(*evidence){
		"no other is ready":    func(e *evidence) { e.other = func() (time.Duration, bool) { return 0, false } },
		"it sends to a client": func(e *evidence) { e.received = func() bool { return true } },
		"it is finishing":      func(e *evidence) { e.probe = func(time.Duration) error { return syscall.ECONNREFUSED } },
		"the network is slow": func(e *evidence) {
			e.probe = func(probeTimeout time.Duration) error {
				return map[bool]error{true: context.DeadlineExceeded}[probeTimeout < 2*time.Second]
			}
		},
	} {
		e := silent()
		if save(&e); lost(e) {
			t.Errorf("%s, and it counts as lost", name)
		}
	}
}
