package fencer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/test/must"
)

const (
	web = "11111111-1111-1111-1111-111111111111"
	db  = "22222222-2222-2222-2222-222222222222"
)

// machine is a node with a fencer, its processes, its watchdog device, its witnesses and the API.
type machine struct {
	*fencer
	t                  *testing.T
	clock              atomic.Int64
	noMasters, noPeers atomic.Bool
	killed             []int
	unkillable         bool
	device             int

	lock       sync.Mutex
	object     corev1.Node
	version    int
	dbSpec     string
	afterRead  func()
	beforeSave func()
}

func (m *machine) write(path, text string) {
	must.Do(m.t, atomicfile.MkdirWrite(path, []byte(text), 0o600, 0o700))
}

func (m *machine) spawn(pid int, name, cgroup string, flags int) {
	dir := m.layout.Under(fmt.Sprint("/proc/", pid))
	m.write(dir+"/cgroup", "0::"+cgroup+"\n")
	m.write(dir+"/comm", name+"\n")
	m.write(fmt.Sprint(dir, "/task/", pid, "/stat"), fmt.Sprintf("%d (%s) S 1 1 1 0 -1 %d%s\n", pid, name, flags, strings.Repeat(" 0", 43)))
}

func newMachine(t *testing.T) *machine {
	m := &machine{t: t, fencer: &fencer{layout: layout.Layout{Root: t.TempDir()}}}
	l := m.layout
	m.clock.Store(int64(time.Hour))
	m.write(l.ConfigFile(), "{apiVersion: hactl/v1alpha1, kind: Cluster, name: prod, masters: [{name: m1, address: 127.0.0.1}]}")
	must.Do(m.t, errors.Join(os.MkdirAll(l.State(), 0o700), os.MkdirAll(filepath.Dir(gateFile(l)), 0o700), os.MkdirAll(l.Under("/dev"), 0o700)))
	must.Do(m.t, syscall.Mkfifo(l.Under("/dev/watchdog0"), 0o600))
	m.device = must.Get(syscall.Open(l.Under("/dev/watchdog0"), syscall.O_RDWR|syscall.O_NONBLOCK, 0))(m.t)
	m.spawn(10, "kubelet", "/kube.slice", 0)
	m.write(l.Under("/proc/10/cmdline"), "/usr/bin/kubelet\x00--config=a\x00")
	m.spawn(13, "kubelet", "/user.slice", 0)
	m.write(l.Under("/proc/13/cmdline"), "/usr/bin/kubelet\x00--version\x00")
	m.spawn(11, "sh", "/system.slice/kubelet.service", 0)
	m.spawn(12, "containerd", "/system.slice/containerd.service", 0)
	m.spawn(20, "web", "/kubepods/besteffort/pod"+web+"/abc", 0)
	m.spawn(21, "db", "/kubepods.slice/kubepods-pod"+strings.ReplaceAll(db, "-", "_")+".slice/cri-containerd-abc.scope", 0)
	m.spawn(22, "static", "/kubepods/pod0123456789abcdef0123456789abcdef/abc", 0)
	m.spawn(23, "zombie", "/kubepods/pod"+db+"/abc", exiting)
	server := httptest.NewServer(m)
	t.Cleanup(func() { server.Close(); _ = m.dog.close(); _ = syscall.Close(m.device) })
	m.connect = func() (*apiclient.Client, error) { return apiclient.Over(server.Client(), server.URL), nil }
	m.start()
	return m
}

// start replaces the fencer's process.
func (m *machine) start() {
	must.Do(m.t, m.dog.close())
	m.fencer = &fencer{
		layout: m.layout, node: "n1", log: slog.New(slog.DiscardHandler), witnesses: m, connect: m.connect,
		now: func() time.Duration { return time.Duration(m.clock.Load()) },
		processes: processes{m.layout.Under("/proc"), func(pid int) {
			if m.killed = append(m.killed, pid); !m.unkillable {
				must.Do(m.t, os.RemoveAll(m.layout.Under(fmt.Sprint("/proc/", pid))))
			}
		}},
	}
	m.load()
	m.pass(time.Second)
}

// pass lets time pass, and reports whether the watchdog was fed in the last tick.
func (m *machine) pass(d time.Duration) (fed bool) {
	for ; d > 0; d -= time.Second / 2 {
		m.clock.Add(int64(time.Second / 2))
		m.tick(m.t.Context())
		m.heartbeats.Wait()
		n, _ := syscall.Read(m.device, make([]byte, 64))
		fed = n > 0
	}
	return fed
}

func (m *machine) Vouch(_ context.Context, w failover.Witness) error {
	if w.Node == "" && m.noMasters.Load() || w.Node != "" && m.noPeers.Load() {
		return syscall.EHOSTUNREACH
	}
	return nil
}

func (m *machine) Terms(ctx context.Context, master failover.Witness) (failover.Promise, error) {
	return failover.Ring{{Node: "n2", Address: "n2"}}.Terms("n1", []failover.Witness{master}), m.Vouch(ctx, master)
}

func (m *machine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.lock.Lock()
	defer m.lock.Unlock()
	var patch corev1.Node
	switch m.object.ResourceVersion = fmt.Sprint(m.version); {
	case strings.HasSuffix(r.URL.Path, "/pods"):
		const pod = `{"metadata": {"uid": %q, "ownerReferences": [{"apiVersion": "apps/v1", "kind": %q, "controller": true}]}, "spec": {%s}, "status": {"phase": "Running"}}`
		fmt.Fprintf(w, `{"items": [`+pod+`, `+pod+`]}`, web, "ReplicaSet", "", db, "StatefulSet", m.dbSpec)
	case r.Method == http.MethodGet:
		if _ = json.NewEncoder(w).Encode(m.object); m.afterRead != nil {
			m.afterRead()
		}
	case json.NewDecoder(r.Body).Decode(&patch) != nil || patch.ResourceVersion != "" && patch.ResourceVersion != m.object.ResourceVersion:
		w.WriteHeader(http.StatusConflict)
	default:
		if m.beforeSave != nil {
			m.beforeSave()
		}
		m.object.Annotations, m.version = patch.Annotations, m.version+1
	}
}

func (m *machine) giveUp() {
	m.object.Spec.Taints, m.version = failover.Mark(nil, config.FailoverFence, true, time.Now()), m.version+1
}

func (m *machine) with(do func()) {
	m.lock.Lock()
	defer m.lock.Unlock()
	do()
}

func (m *machine) annotation(name string) (text string) {
	m.with(func() { text = m.object.Annotations[name] })
	return text
}

func (m *machine) cut(is bool) {
	m.noMasters.Store(is)
	m.noPeers.Store(is)
}

// want checks whether the kubelet may start, and what was killed so far.
func (m *machine) want(when string, open bool, killed ...int) {
	m.t.Helper()
	if is := !ondisk.Exists(promisedFile(m.layout)) || ondisk.Exists(gateFile(m.layout)); is != open || !slices.Equal(m.killed, killed) {
		m.t.Fatalf("%s: the gate is open: %v; killed %v", when, is, m.killed)
	}
}

func promised(t *testing.T) *machine {
	m := newMachine(t)
	m.beforeSave = func() {
		if !m.bound() || !ondisk.Exists(promisedFile(m.layout)) {
			t.Error("it writes a promise before it is bound by it")
		}
	}
	must.Do(m.t, m.reconcile(t.Context(), ""))
	m.with(func() { m.beforeSave = nil })
	if p, ok := failover.ParsePromise(m.annotation(failover.PromiseAnnotation)); !ok || p.Seconds != 11 {
		t.Fatalf("it promises %v", p)
	}
	return m
}

func TestANodeThatIsAloneStopsItsExclusivePods(t *testing.T) {
	m := promised(t)
	m.spawn(24, "new", "/kubepods/pod33333333-3333-3333-3333-333333333333/abc", 0)
	m.noMasters.Store(true)
	m.pass(10 * time.Second)
	m.start()
	m.pass(2 * time.Second)
	m.want("without masters, and after a crash of the fencer", true)
	m.cut(true)
	if !m.pass(failover.Lease + time.Second) {
		t.Error("the machine is reset, although its pods have stopped")
	}
	m.want("alone", false, 10, 21, 24)
	m.cut(false)
	m.start()
	m.want("heard again", false, 10, 21, 24)

	m.with(func() { m.afterRead = m.giveUp })
	for range 2 { // the second time it reads that
		if m.reconcile(t.Context(), "") == nil || m.reconcile(t.Context(), "it is stopped") == nil {
			t.Error("it writes a Node that is given up")
		}
		m.with(func() { m.afterRead = nil })
		m.pass(time.Second)
		m.want("given up", false, 10, 21, 24)
	}
	m.with(func() { m.object.Spec.Taints = nil })
	must.Do(m.t, m.reconcile(t.Context(), ""))
	m.pass(time.Second)
	m.want("taken back", true, 10, 21, 24)
}

func TestAPodThatSurvivesResetsTheMachine(t *testing.T) {
	m := promised(t)
	m.unkillable = true
	m.cut(true)
	if m.pass(failover.Lease) {
		t.Fatal("the watchdog is fed")
	}
	if m.start(); m.dog != nil {
		t.Fatal("a new process feeds it by opening it")
	}
	must.Do(m.t, os.Remove(stateFile(m.layout)))
	m.unkillable = false
	m.start()
	if ondisk.Exists(gateFile(m.layout)) {
		t.Error("after the boot the kubelet may start")
	}
}

func TestWhichProcessIsTheKubelet(t *testing.T) {
	const hangs = "on a hung disk"
	for _, c := range []struct {
		cgroup, parent, cmdline string
		want                    bool
	}{
		{"/system.slice/kubelet.service", "12", hangs, true},
		{"/kube.slice", "1", hangs, true},
		{"/kube.slice", "12", "kubelet\x00", true},
		{"/kube.slice", "12", "kubelet\x00--version\x00--version=false\x00", true},
		{"/user.slice", "12", "kubelet\x00--version\x00", false},
		{"/user.slice", "12", "", false},
	} {
		files := map[string]string{"comm": "kubelet\n", "cgroup": c.cgroup, "status": "Pid:\t20\nPPid:\t" + c.parent + "\n", "cmdline": c.cmdline}
		got := isKubelet(func(name string) string {
			if files[name] == hangs {
				t.Errorf("%+v: the sweep waits for %s", c, name)
			}
			return files[name]
		})
		if got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestANetworkVolumeResetsTheMachine(t *testing.T) {
	m := promised(t)
	resets := func(spec string) bool {
		m.with(func() { m.dbSpec = spec })
		must.Do(m.t, m.reconcile(t.Context(), ""))
		p, _ := failover.ParsePromise(m.annotation(failover.PromiseAnnotation))
		return p.Reset
	}
	m.start() // it does not believe its predecessor, which may be of an older release
	if !resets(`"volumes": [{"iscsi": {}}]`) {
		t.Fatal("it promises no reset")
	}
	m.cut(true)
	if m.pass(failover.Lease + time.Second) {
		t.Fatal("the watchdog is fed once the pod has stopped")
	}
	m.start()
	if m.dog != nil {
		t.Fatal("a new process feeds it by opening it")
	}
	must.Do(m.t, errors.Join(os.Remove(stateFile(m.layout)), os.RemoveAll(m.layout.Under("/proc/23"))))
	m.start()
	if !m.pass(time.Minute) {
		t.Fatal("after the boot, it resets the machine again")
	}
	m.cut(false)
	if !resets(m.dbSpec) || resets("") {
		t.Error("the promise does not follow the volume")
	}
}

func TestANodeThatCannotFenceItselfSaysWhy(t *testing.T) {
	for problem, cause := range map[string]func(*machine){
		"no free watchdog": func(m *machine) { m.write(m.layout.Under("/sys/class/watchdog/watchdog0/nowayout"), "1\n"); m.start() },
		"softdog":          func(m *machine) { m.write(m.layout.Under("/dev/watchdog0"), ""); m.start() }, // it has no timeout
		"cgroupsPerQOS": func(m *machine) {
			m.write(m.layout.Under("/var/lib/kubelet/config.yaml"), "a: b\ncgroupsPerQOS: false\n")
		},
		"control group": func(m *machine) {
			for _, pid := range []int{20, 21, 23} {
				m.spawn(pid, "pod", "/k8s.io/abc", 0)
			}
		},
		"port 8133": func(m *machine) { m.noMasters.Store(true) },
		"port 8134": func(m *machine) { m.noPeers.Store(true) },
		unvouched:   func(m *machine) { m.cut(true); m.pass(4 * time.Second) },
	} {
		m := promised(t)
		m.pass(time.Second)
		cause(m)
		must.Do(m.t, m.reconcile(t.Context(), ""))
		if got := m.annotation(failover.ProblemAnnotation); !strings.Contains(got, problem) || m.annotation(failover.PromiseAnnotation) != "" {
			t.Errorf("it says %q, want %q and no promise", got, problem)
		}
		m.cut(true)
		m.pass(2 * failover.Lease)
		m.want(problem, true)
	}
}

func TestAFencerRetiresOnlyAfterItHasWithdrawn(t *testing.T) {
	m := promised(t)
	retire, reads := make(chan os.Signal, 1), 0
	retire <- Retire
	m.with(func() {
		m.afterRead = func() { // the first write conflicts
			if reads++; reads == 1 {
				m.version++
			}
		}
	})
	if m.reconcileLoop(t.Context(), retire); m.bound() || m.annotation(failover.ProblemAnnotation) != failover.Stopped {
		t.Error("it ends while its promise stands")
	}
}
