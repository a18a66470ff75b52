//go:build lab

package lease

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/test/history/terms"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

const (
	podmaster  = "podmaster@work.service"
	workUnit   = "work.service"
	gateListen = "127.0.0.1:9999"
)

// labWorld is three booted hosts, each with an etcd member and a podmaster under systemd, and the
// sink on the observer.
type labWorld struct {
	referee
	lab    *hosts.Lab
	shared string // a folder of this machine, which is /shared on every host
	hosts  []*labHost
	gateTo string
	etcd   *clientv3.Client
	now    labMode
}

// labHost is one host. log is the path, on this machine, of the file to which its work writes.
type labHost struct {
	*hosts.Host
	log string
}

// labMode says how to set up the hosts.
type labMode struct {
	unit bool   // podmaster runs a unit instead of a command
	work string // the work's mode
	more string // additional lines for the unit's [Service]
	own  string // additional lines for podmaster's own unit
	conf string // additional lines for podmaster's configuration file
}

func newLabWorld(t *testing.T, smallDisks bool) *labWorld {
	t.Helper()
	return newLabWorldOf(t, hosts.Config{Packages: []string{"strace"}}, smallDisks)
}

// newLabWorldOf is newLabWorld with another configuration of the hosts.
func newLabWorldOf(t *testing.T, cfg hosts.Config, smallDisks bool) *labWorld {
	t.Helper()
	w := &labWorld{referee: newReferee(t)}
	dir := must.Get(os.MkdirTemp("/var/tmp", "hactl-faults-"))(t)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	w.shared = filepath.Join(dir, "shared")
	labs := filepath.Join(dir, "labs")
	must.Do(t, errors.Join(os.Mkdir(w.shared, 0o755), os.Mkdir(labs, 0o700)))
	bin := w.programs(dir)
	cfg.Dir = labs
	cfg.Binds = append(cfg.Binds, hosts.Bind{Source: w.shared, Target: "/shared", Writable: true})
	for _, name := range []string{"podmaster", "etcd", "work"} {
		cfg.Binds = append(cfg.Binds, hosts.Bind{Source: filepath.Join(bin, name), Target: "/usr/local/bin/" + name})
	}
	w.lab = must.Get(hosts.Up(t.Context(), cfg))(t)
	t.Cleanup(func() {
		if t.Failed() {
			w.tellAll()
		}
		if err := w.lab.Down(context.WithoutCancel(t.Context())); err != nil {
			t.Error(err)
		}
	})
	for _, h := range w.lab.Hosts() {
		w.logs[h.Name()] = filepath.Join(w.shared, h.Name())
		w.hosts = append(w.hosts, &labHost{Host: h, log: w.logs[h.Name()]})
		w.lock.follow(h.Name(), filepath.Join(w.shared, h.Name()+".history"), 0)
	}
	ln := must.Get(w.lab.Listen(t.Context(), "tcp", ":0"))(t)
	w.sink = newSink(t, ln)
	w.gateTo = fmt.Sprintf("10.245.1.1:%d", ln.Addr().(*net.TCPAddr).Port)
	w.startEtcd(smallDisks)
	return w
}

// programs copies the hosts' programs to a folder: podmaster, etcd, and this test binary, which is
// the work.
func (w *labWorld) programs(dir string) string {
	w.t.Helper()
	bin := filepath.Join(dir, "bin")
	build := exec.Command("go", "build", "-o", filepath.Join(bin, "podmaster"), "../../../cmd/podmaster")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		w.t.Fatalf("build podmaster: %v\n%s", err, out)
	}
	out, err := exec.Command("go", "run", "../../../tools/kubebin", "--where", "peers").Output()
	if err != nil {
		w.t.Fatalf("where is stock etcd: %v", err)
	}
	self := must.Get(os.Executable())(w.t)
	for name, from := range map[string]string{"etcd": filepath.Join(strings.TrimSpace(string(out)), "etcd"), "work": self} {
		program, err := os.ReadFile(from)
		if err != nil {
			w.t.Fatalf("%v; make the peers with: go run ./tools/kubebin peers", err)
		}
		must.Do(w.t, os.WriteFile(filepath.Join(bin, name), program, 0o755))
	}
	return bin
}

func (w *labWorld) endpoints() string {
	var eps []string
	for _, h := range w.hosts {
		eps = append(eps, "http://"+h.Address().String()+":2379")
	}
	return strings.Join(eps, ",")
}

// startEtcd starts a member on each host, and connects to them. A small disk is a separate file
// system, which does not survive a power cut.
func (w *labWorld) startEtcd(smallDisks bool) {
	w.t.Helper()
	var cluster []string
	for _, h := range w.hosts {
		cluster = append(cluster, fmt.Sprintf("%s=http://%s:2380", h.Name(), h.Address()))
	}
	for _, h := range w.hosts {
		url := "http://" + h.Address().String()
		requires := ""
		if smallDisks {
			requires = "RequiresMountsFor=/var/lib/etcd\n"
		}
		w.write(h, "/etc/systemd/system/var-lib-etcd.mount", "[Mount]\nWhat=tmpfs\nWhere=/var/lib/etcd\nType=tmpfs\nOptions=size=200M\n")
		w.write(h, "/etc/systemd/system/etcd.service", "[Unit]\n"+requires+"After=lab-network.service\nStartLimitIntervalSec=0\n[Service]\nType=notify\nRestart=always\nRestartSec=500ms\nTimeoutStartSec=infinity\nExecStart=/usr/local/bin/etcd --name "+h.Name()+
			" --data-dir /var/lib/etcd/data --log-level error --listen-client-urls "+url+":2379 --advertise-client-urls "+url+":2379 --listen-peer-urls "+url+":2380 --initial-advertise-peer-urls "+url+":2380 --initial-cluster "+strings.Join(cluster, ",")+
			"\n[Install]\nWantedBy=multi-user.target\n")
		w.sh(h, "systemctl daemon-reload && systemctl enable -q etcd && systemctl start --no-block etcd")
	}
	var eps []string
	for _, h := range w.hosts {
		eps = append(eps, "http://"+forward(w.t, w.lab, net.JoinHostPort(h.Address().String(), "2379")))
	}
	w.client = must.Get(etcdlock.Dial(etcdlock.Config{Endpoints: eps}))(w.t)
	w.t.Cleanup(func() { _ = w.client.Close() })
	w.etcd = must.Get(clientv3.New(clientv3.Config{Endpoints: eps, DialTimeout: 5 * time.Second}))(w.t)
	w.t.Cleanup(func() { _ = w.etcd.Close() })
	testwait.For(w.t, "etcd to serve", 60*time.Second, func() error {
		ctx, cancel := context.WithTimeout(w.t.Context(), 2*time.Second)
		defer cancel()
		return w.client.Check(ctx)
	})
}

// forward makes an address in the lab reachable on the machine's loopback interface.
func forward(t *testing.T, lab *hosts.Lab, to string) string {
	t.Helper()
	ln := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	t.Cleanup(func() { _ = ln.Close() })
	go func() {
		for {
			in, err := ln.Accept()
			if err != nil {
				return
			}
			go func() {
				defer in.Close()
				ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
				out, err := lab.DialContext(ctx, "tcp", to)
				cancel()
				if err != nil {
					return
				}
				defer out.Close()
				go func() { _, _ = io.Copy(out, in); _ = out.Close() }()
				_, _ = io.Copy(in, out)
			}()
		}
	}()
	return ln.Addr().String()
}

// sh runs a script in a host.
func (w *labWorld) sh(h *labHost, script string) string {
	w.t.Helper()
	return must.Get(w.try(h, script))(w.t)
}

func (w *labWorld) try(h *labHost, script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 40*time.Second)
	defer cancel()
	out, err := h.Exec(ctx, "bash", "-c", script)
	return strings.TrimSpace(out), err
}

func (w *labWorld) write(h *labHost, name, text string) {
	w.t.Helper()
	must.Do(w.t, h.WriteFile(w.t.Context(), name, []byte(text), 0o644))
}

// shipped returns the unit that is part of podmaster's package.
func shipped(t *testing.T) string {
	t.Helper()
	data := must.Get(os.ReadFile("../../../deploy/systemd/podmaster@.service"))(t)
	return string(data)
}

// setUp sets up the hosts according to m.
func (w *labWorld) setUp(m labMode) {
	w.t.Helper()
	if w.now == m && w.now.work != "" {
		return
	}
	for _, h := range w.hosts {
		w.sh(h, "systemctl stop "+podmaster+" 2>/dev/null; systemctl reset-failed; rm -rf /run/systemd/system/*.d /run/podmaster; true")
		_ = os.Remove(h.log)
	}
	for _, h := range w.hosts {
		spec := fmt.Sprintf("HACTL_FAULTS_WORK=%s,/shared/%s,%s", m.work, h.Name(), gateListen)
		conf := fmt.Sprintf("etcd-servers: %s\nkey: %s\nwhoami: %s\ngate: %s=%s\nstop-grace: 2s\nhistory: /shared/%s.history\n%s",
			w.endpoints(), key, h.Name(), gateListen, w.gateTo, h.Name(), m.conf)
		if m.unit {
			conf += "unit: " + workUnit + "\n"
		} else {
			conf += fmt.Sprintf("command: [env, %q, /usr/local/bin/work]\n", spec)
			if quick() {
				conf += quickConfig
			}
		}
		w.write(h, "/etc/hactl/podmaster/work.yaml", conf)
		// A frozen unit's ExecStopPost= is frozen, too, which delays the restart by this timeout.
		w.write(h, "/etc/systemd/system/podmaster@.service", shipped(w.t)+"\n[Service]\nTimeoutStopSec=10s\n"+m.own)
		// Restart=always, because podmaster's drop-in must prevent systemd from restarting the
		// unit.
		w.write(h, "/etc/systemd/system/work.service", "[Service]\nExecStart=/usr/local/bin/work\nRestart=always\nRestartSec=10ms\nEnvironment=\""+spec+"\"\n"+m.more)
		w.sh(h, "systemctl daemon-reload && systemctl enable -q "+podmaster+" && systemctl start "+podmaster)
	}
	w.now = m
	w.holder()
	w.allThere()
	if quick() && !m.unit {
		w.awaitQuickTerm()
	}
	w.forget()
}

// holder is the host of holderName.
func (w *labWorld) holder() *labHost {
	w.t.Helper()
	name := w.holderName()
	return w.hosts[slices.IndexFunc(w.hosts, func(h *labHost) bool { return h.Name() == name })]
}

// others returns the hosts except h.
func (w *labWorld) others(h *labHost) []*labHost {
	return slices.DeleteFunc(slices.Clone(w.hosts), func(other *labHost) bool { return other == h })
}

// allThere waits until one candidate has the lock, and all others are waiting for it.
func (w *labWorld) allThere() {
	w.t.Helper()
	testwait.For(w.t, "all candidates to be there", 90*time.Second, func() error {
		info, err := w.info()
		if err != nil {
			return err
		}
		for _, h := range w.hosts {
			err = errors.Join(err, takesPart(info, h.Name(), func(pid int) string {
				text, _ := w.try(h, fmt.Sprintf("cat /proc/%d/cmdline", pid))
				return text
			}))
		}
		return err
	})
}

// lastLine returns what the host's work wrote last; zero if nothing.
func (h *labHost) lastLine() terms.Line {
	recs := terms.Read(h.log)
	if len(recs) == 0 {
		return terms.Line{}
	}
	return recs[len(recs)-1]
}

// leader returns the host whose etcd member is the leader.
func (w *labWorld) leader() *labHost {
	w.t.Helper()
	var found *labHost
	testwait.For(w.t, "etcd to have a leader", 60*time.Second, func() error {
		for i, ep := range w.etcd.Endpoints() {
			ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
			s, err := w.etcd.Status(ctx, ep)
			cancel()
			if err == nil && s.Leader == s.Header.MemberId {
				found = w.hosts[i]
				return nil
			}
		}
		return errors.New("nobody says so")
	})
	return found
}

// lead makes the member on h the leader.
func (w *labWorld) lead(h *labHost) {
	w.t.Helper()
	testwait.For(w.t, "etcd to be led by "+h.Name(), 60*time.Second, func() error {
		now := w.leader()
		if now == h {
			return nil
		}
		ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
		defer cancel()
		var to uint64
		list, err := w.etcd.MemberList(ctx)
		if err != nil {
			return err
		}
		for _, m := range list.Members {
			if m.Name == h.Name() {
				to = m.ID
			}
		}
		cl, err := clientv3.New(clientv3.Config{Endpoints: []string{w.etcd.Endpoints()[slices.Index(w.hosts, now)]}, DialTimeout: 5 * time.Second})
		if err != nil {
			return err
		}
		defer cl.Close()
		if _, err := cl.MoveLeader(ctx, to); err != nil {
			return err
		}
		return fmt.Errorf("%s led", now.Name())
	})
}

// labFault is something that happens to the holder's host.
type labFault struct {
	name     string
	hit      func(w *labWorld, h *labHost)
	mend     func(w *labWorld, h *labHost)
	moves    bool // another host must have the lock afterwards
	renews   bool // another process must be the work afterwards
	onlySink bool
	within   time.Duration // with onlySink: how long two may run at the same time; 0: not checked
}

// suffer restores the normal state, causes the fault, and checks the result.
func (w *labWorld) suffer(f labFault, row *row) {
	w.t.Helper()
	w.allThere()
	h := w.holder()
	before := len(w.terms())
	pid := h.lastLine().PID
	w.phase()
	start := lease.Boottime{}.Now()
	f.hit(w, h)
	if f.moves {
		testwait.For(w.t, "another holder", 60*time.Second, func() error {
			if now := w.holder(); now == h {
				return fmt.Errorf("%s still holds", h.Name())
			}
			return nil
		})
	}
	if f.renews {
		testwait.For(w.t, "another process to work", 60*time.Second, func() error {
			if now := w.holder(); now == h && h.lastLine().PID == pid {
				return fmt.Errorf("only pid %d", pid)
			}
			return nil
		})
	}
	if f.mend != nil {
		f.mend(w, h)
	}
	w.holder()
	w.allThere()
	w.lock.judge(w.t)
	if longest := terms.LongestOverlap(w.terms()); f.within > 0 && longest > f.within {
		w.t.Errorf("two worked at once for %v, more than %v", longest, f.within)
	}
	row.add(w.gap(start), len(w.terms())-before, judge(w.t, w.terms(), w.sink.arrivals(), f.onlySink))
	w.forget()
}

// all causes each fault as often as requested.
func (w *labWorld) all(t *testing.T, table *table, prefix string, m labMode, faults []labFault) {
	t.Helper()
	w.t = t
	w.setUp(m)
	for _, f := range faults {
		ok := t.Run(f.name, func(t *testing.T) {
			w.t = t
			row := table.row(prefix + f.name)
			defer func() { row.done(t) }()
			for range repeats(t) {
				if quick() { // after a lost quick term, a podmaster begins no other for a day
					w.now = labMode{}
					w.setUp(m)
				}
				w.suffer(f, row)
			}
		})
		w.t = t
		if !ok { // the next fault must not fail because of what this one has left
			w.now = labMode{}
			must.Do(t, w.lab.Heal(t.Context()))
			w.setUp(m)
		}
	}
}

// tellAll prints the logs of the hosts.
func (w *labWorld) tellAll() {
	for _, h := range w.hosts {
		out, err := w.try(h, "systemctl status --no-pager -n0 "+podmaster+" "+workUnit+" etcd; journalctl --no-pager -o short-monotonic -u "+podmaster+" -u "+workUnit+" -u init.scope -n 80; ls -l /run/podmaster /run/systemd/system/*.d")
		w.root.Logf("%s: %v\n%s", h.Name(), err, out)
	}
}
