//go:build faults || lab

package lease

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/units/process"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/history/terms"
	"github.com/hactl/hactl/test/must"
)

// world is an etcd, the candidates, and the sink behind their gates.
type world struct {
	referee
	dir   string
	etcd  *etcdtest.Cluster
	hosts []*host
}

// host is one candidate, with its own connection to etcd.
type host struct {
	w       *world
	name    string
	proxies []*proxy
	log     string        // what its work writes
	history string        // the recorder's file of podmaster and guard
	mode    string        // of its work
	wrap    []string      // a program that starts podmaster
	bin     string        // podmaster
	flags   []string      // more of its flags
	offset  time.Duration // of its clock from the machine's
	proc    *process.Process
	out     *os.File
}

func newWorld(t *testing.T, bin string) *world {
	t.Helper()
	w := &world{referee: newReferee(t), dir: t.TempDir()}
	w.etcd = etcdtest.StartProcesses(t, 3, etcdtest.Options{})
	w.client = must.Get(etcdlock.Dial(etcdlock.Config{Endpoints: w.etcd.Endpoints()}))(t)
	t.Cleanup(func() { _ = w.client.Close() })
	ln := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	w.sink = newSink(t, ln)
	for i := range 3 {
		h := &host{w: w, name: fmt.Sprintf("m%d", i+1), bin: bin}
		if quick() {
			h.flags = quickTerms()
		}
		h.log, h.history = filepath.Join(w.dir, h.name+".work"), filepath.Join(w.dir, h.name+".history")
		w.logs[h.name] = h.log
		w.lock.follow(h.name, h.history, 0)
		for _, ep := range w.etcd.Endpoints() {
			h.proxies = append(h.proxies, newProxy(t, strings.TrimPrefix(ep, "http://")))
		}
		w.hosts = append(w.hosts, h)
	}
	return w
}

// start starts the host's podmaster. mode determines how the work behaves.
func (h *host) start(mode string) {
	h.w.t.Helper()
	var eps []string
	for _, p := range h.proxies {
		eps = append(eps, "http://"+p.addr())
	}
	gate := etcdtest.Address(h.w.root) + ":6440" // a free ephemeral port could be taken before podmaster listens
	self := must.Get(os.Executable())(h.w.t)
	if h.out == nil {
		h.out = must.Get(os.Create(filepath.Join(h.w.dir, h.name+".log")))(h.w.t)
		h.w.root.Cleanup(func() { h.kill(); _ = h.out.Close() })
	}
	h.mode = mode
	command := append(slices.Clone(h.wrap), h.bin,
		"--etcd-servers", strings.Join(eps, ","), "--key", key, "--whoami", h.name, "--gate", gate+"="+h.w.sink.addr(),
		"--stop-grace", "2s", "--history", h.history)
	command = append(append(command, h.flags...), "--", self)
	h.proc = must.Get(process.Start(process.Config{
		Path: command[0], Args: command[1:],
		Env:    append(os.Environ(), workEnv+"="+strings.Join([]string{mode, h.log, gate, h.offset.String()}, ",")),
		Stdout: h.out, Stderr: h.out,
	}))(h.w.t)
}

// kill kills the host's podmaster and its work.
func (h *host) kill() {
	_ = h.proc.Kill()
	h.proc.Wait()
	if err := killWork(h.log); err != nil {
		h.w.root.Errorf("clean up %s: %v", h.name, err)
	}
}

// tree returns the processes of podmaster, its guard, and all their descendants.
func (h *host) tree() []int { return must.Get(h.proc.Remaining())(h.w.t) }

func (h *host) signal(sig syscall.Signal) {
	h.w.t.Helper()
	if err := h.proc.Signal(sig); err != nil {
		h.w.t.Fatalf("send %v to %s: %v", sig, h.name, err)
	}
}

func (h *host) signalAll(sig syscall.Signal) {
	for _, pid := range h.tree() {
		_ = syscall.Kill(pid, sig)
	}
}

// workPID returns the process of the newest term's command.
func (h *host) workPID() int {
	recs := terms.Read(h.log)
	return recs[len(recs)-1].PID
}

// guardPID returns the parent of workPID. It is never 0, with which a signal would go to the test's
// own process group.
func (h *host) guardPID() int {
	h.w.t.Helper()
	p, err := procfs.NewProc(h.workPID())
	var stat procfs.ProcStat
	if err == nil {
		stat, err = p.Stat()
	}
	if err != nil || !slices.Contains(h.tree(), stat.PPID) {
		h.w.t.Fatalf("the work of %s has no guard: its parent is %d (%v)", h.name, stat.PPID, err)
	}
	return stat.PPID
}

// link interrupts or restores the host's connection to etcd.
func (h *host) link(m linkMode) {
	for _, p := range h.proxies {
		p.set(m)
	}
}

// holder is the host of holderName.
func (w *world) holder() *host {
	w.t.Helper()
	name := w.holderName()
	return w.hosts[slices.IndexFunc(w.hosts, func(h *host) bool { return h.name == name })]
}

// killWork kills whatever still writes to log.
func killWork(log string) error {
	mine := regexp.MustCompile(`(^|\x00)` + workEnv + `=[^\x00]*` + regexp.QuoteMeta(log))
	for {
		files, err := filepath.Glob("/proc/[0-9]*/environ")
		if err != nil {
			return err
		}
		n := 0
		for _, f := range files {
			env, err := os.ReadFile(f)
			if err != nil || !mine.Match(env) {
				continue // the process has ended, or does not write to log
			}
			pid, err := strconv.Atoi(strings.Split(f, "/")[2])
			if err == nil && pid != os.Getpid() && syscall.Kill(pid, syscall.SIGKILL) == nil {
				n++
			}
		}
		if n == 0 {
			return nil
		}
	}
}

// judge fails the test if two terms overlap, if bytes arrive late, or if the lock's recorded
// history is impossible for a single lock.
func (w *world) judge() int {
	w.t.Helper()
	w.lock.judge(w.t)
	return judge(w.t, w.terms(), w.sink.arrivals(), false)
}
