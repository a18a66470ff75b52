package preflight

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func portOn(t *testing.T, addr net.Addr) config.Port {
	t.Helper()
	ap := must.Get(netip.ParseAddrPort(addr.String()))(t)
	return config.Port{Address: "127.0.0.1", Port: int(ap.Port()), User: "the test"}
}

// use checks one real port, and finds the process that uses it.
func use(t *testing.T, network string, p config.Port) PortUse {
	t.Helper()
	u := PortUse{Port: p, Net: network}
	if u.Taken, u.Err = tryPort(network, p); u.Err != nil {
		t.Fatal(u.Err)
	}
	if u.Taken {
		u.Holder = holder(t.Context(), u, boundSockets(), sockets())
	}
	return u
}

func TestARealTakenPort(t *testing.T) {
	self := must.Get(os.Executable())(t)
	for _, listen := range []string{"127.0.0.1:0", "0.0.0.0:0", "[::]:0"} {
		l := must.Get(net.Listen("tcp", listen))(t)
		u := use(t, "tcp", portOn(t, l.Addr()))
		if !u.Taken || u.Holder.PID != os.Getpid() || u.Holder.Name != filepath.Base(self) {
			t.Errorf("%s: %+v, want taken by this test (pid %d)", listen, u, os.Getpid())
		}
		if other := use(t, "udp", u.Port); other.Taken {
			t.Errorf("%s: UDP counts as taken too", listen)
		}
		l.Close()
		if u = use(t, "tcp", u.Port); u.Taken {
			t.Errorf("%s: still taken after closing: %+v", listen, u)
		}
	}
}

func TestARealTakenUDPPort(t *testing.T) {
	// On a separate address, because connections from 127.0.0.1 use random ports.
	c := must.Get(net.ListenPacket("udp", fmt.Sprintf("127.91.%d.%d:0", os.Getpid()>>8&255, os.Getpid()&255)))(t)
	defer c.Close()
	p := portOn(t, c.LocalAddr())
	p.Address, _, _ = net.SplitHostPort(c.LocalAddr().String())
	if u := use(t, "udp", p); !u.Taken || u.Holder.PID != os.Getpid() {
		t.Errorf("%+v, want taken by this test", u)
	}
	if u := use(t, "tcp", p); u.Taken {
		t.Errorf("TCP counts as taken too: %+v", u)
	}
}

// A stopped server leaves connections behind, which must not count.
func TestAPortWithOldConnectionsIsFree(t *testing.T) {
	l := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	client := must.Get(net.Dial("tcp", l.Addr().String()))(t)
	defer client.Close()
	server := must.Get(l.Accept())(t)
	server.Close() // first, so that its side lingers
	l.Close()
	if u := use(t, "tcp", portOn(t, l.Addr())); u.Taken {
		t.Errorf("taken: %+v", u)
	}
}

func TestAnAddressThatIsNotHereIsNoFaultOfThePort(t *testing.T) {
	if taken, err := tryPort("tcp", config.Port{Address: "192.0.2.200", Port: 6443}); taken || err != nil {
		t.Errorf("taken %v, %v", taken, err)
	}
	if taken, err := tryPort("tcp", config.Port{Address: "2001:db8::1", Port: 6443}); taken || err != nil {
		t.Errorf("IPv6: taken %v, %v", taken, err)
	}
}

func TestGossipIsTriedWithBoth(t *testing.T) {
	c := config.Default()
	m := config.Master{Name: "m1", Address: "127.0.0.1"}
	got := map[string][]string{}
	for _, p := range c.Ports(m) {
		got[p.User] = networks(p)
	}
	if g := got["gossip"]; !slices.Equal(g, []string{"tcp", "udp"}) {
		t.Errorf("gossip is tried with %v", g)
	}
	if g := got["kube-apiserver"]; !slices.Equal(g, []string{"tcp"}) {
		t.Errorf("the API server is tried with %v", g)
	}
}

func TestParseSockets(t *testing.T) {
	const tcp = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0B01F50A:192B 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4711 1 0000000000000000 100 0 0 10 0
   1: 0100007F:1F90 0100007F:C001 01 00000000:00000000 00:00000000 00000000     0        0 4712 1 0000000000000000 20 4 30 10 -1
   2: nonsense
   3: 0000000000000000FFFF00000100007F:1F91 00000000000000000000000000000000:0000 0A 0:0 0:0 0 0 0 4713 1
`
	want := []bound{{"tcp", netip.MustParseAddrPort("10.245.1.11:6443"), "4711"}, {"tcp", netip.MustParseAddrPort("127.0.0.1:8081"), "4713"}}
	if got := parseSockets("tcp", []byte(tcp)); !slices.Equal(got, want) {
		t.Errorf("got %v", got)
	}
}

func TestUnitOf(t *testing.T) {
	for text, want := range map[string]string{
		"0::/system.slice/hactl-etcd.service\n":                                                      "hactl-etcd.service",
		"12:cpu:/x.service\n1:name=systemd:/system.slice/kubelet.service\n0::/\n":                    "kubelet.service",
		"0::/lab/m1/system.slice/system-podmaster.slice/podmaster@kube-scheduler.service\n":          "podmaster@kube-scheduler.service",
		"0::/user.slice/user-0.slice/session-1.scope\n":                                              "session-1.scope",
		"0::/kubepods/burstable/pod1/abc\n":                                                          "",
		"0::/system.slice/containerd.service/kubepods-burstable-pod1.slice:cri-containerd:0123456\n": "containerd.service",
		"": "",
	} {
		if got := unitOf(text); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

func TestRealFsync(t *testing.T) {
	dir := t.TempDir()
	f := measureFsync(t.Context(), filepath.Join(dir, "not", "yet", "there"), 20, time.Minute)
	if f.Err != nil || f.Dir != dir || f.Writes != 20 || f.P99 <= 0 || f.Max < f.P99 {
		t.Errorf("%+v", f)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v %v", left, err)
	}
	if f := measureFsync(t.Context(), dir, 1000, time.Nanosecond); f.Err != nil || f.Writes != 1 {
		t.Errorf("out of time: %+v, want one write", f)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if f := measureFsync(ctx, dir, 20, time.Minute); !errors.Is(f.Err, context.Canceled) {
		t.Errorf("cancelled: %+v", f)
	}
}

func TestPercentile(t *testing.T) {
	var took []time.Duration
	for i := range 200 {
		took = append(took, time.Duration(200-i))
	}
	if p99, longest := percentile99(took); p99 != 198 || longest != 200 {
		t.Errorf("p99 %d, longest %d", p99, longest)
	}
	if p99, longest := percentile99(took[:1]); p99 != 200 || longest != 200 {
		t.Errorf("of one: p99 %d, longest %d", p99, longest)
	}
}

func TestVolumesAreCountedOnce(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	c := config.Default()
	c.Etcd.Quota = 100 << 20
	vs := lookVolumes(l, c)
	if len(vs) != 1 || vs[0].Err != nil || len(vs[0].Paths) != 2 || vs[0].Free == 0 {
		t.Fatalf("%+v", vs)
	}
	if want := uint64(200<<20 + walNeed + logsNeed); vs[0].Need != want {
		t.Errorf("need %d, want %d", vs[0].Need, want)
	}
	must.Do(t, atomicfile.MkdirWrite(filepath.Join(l.EtcdData(), "member", "db"), make([]byte, 1<<20), 0o600, 0o700))
	if vs = lookVolumes(l, c); vs[0].Own < 1<<20 {
		t.Errorf("a database of 1 MiB counts as %d bytes", vs[0].Own)
	}
}

func TestPrograms(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string, mode os.FileMode) {
		must.Do(t, os.WriteFile(filepath.Join(dir, name), []byte(text), mode))
	}
	write("hactl", "#!/bin/sh\necho hactl version v9 go1\n", 0o755)
	write("podmaster", "#!/bin/sh\necho podmaster v9 go1\n", 0o755)
	write("kube-apiserver", "#!/bin/sh\necho Kubernetes v1.36.3\n", 0o755)
	write("kube-scheduler", "#!/bin/sh\necho Kubernetes v1.36.3\n", 0o644)
	write("kube-controller-manager", "#!/bin/sh\necho broken >&2; exit 3\n", 0o755)
	c := config.Default()
	c.Kubernetes.BinDir = dir
	link := filepath.Join(t.TempDir(), "hactl")
	must.Do(t, os.Symlink(filepath.Join(dir, "hactl"), link))
	got, _ := lookPrograms(t.Context(), Config{Cluster: c, Hactl: link})
	var words []string
	for _, p := range got {
		words = append(words, fmt.Sprintf("%s %s %v", filepath.Base(p.Path), p.Version, p.Err))
	}
	text := strings.Join(words, "\n")
	must.Contain(t, text,
		"hactl v9 go1 <nil>", "podmaster v9 go1 <nil>", "kube-apiserver v1.36.3 <nil>",
		"kube-scheduler is not an executable file (mode -rw-r--r--)", "does not run: exit status 3: broken",
	)
	got, _ = lookPrograms(t.Context(), Config{Cluster: c, Podmaster: filepath.Join(dir, "none")})
	if len(got) != 5 || got[0].Err != nil || got[0].Version == "" || !errors.Is(got[1].Err, os.ErrNotExist) {
		t.Errorf("%+v", got)
	}
}

// A program that did not respond in time is not reported as broken.
func TestProgramsThatDoNotAnswerInTime(t *testing.T) {
	hung := filepath.Join(t.TempDir(), "kube-apiserver")
	must.Do(t, os.WriteFile(hung, []byte("#!/bin/sh\nexec sleep 600\n"), 0o755))
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if p := lookProgram(ctx, hung, true); !errors.Is(p.Err, context.DeadlineExceeded) {
		t.Errorf("%v, want that it has not answered in time", p.Err)
	}
}

func TestLimits(t *testing.T) {
	const limits = "Limit                     Soft Limit           Hard Limit           Units     \n" +
		"Max open files            1024                 524288               files     \n"
	if n, err := hardOpenFiles([]byte(limits)); n != 524288 || err != nil {
		t.Errorf("%d, %v", n, err)
	}
	if _, err := hardOpenFiles(nil); err == nil {
		t.Error("no error for nothing")
	}
	if hasCapability([]byte("Name:\tx\nCapEff:\t000001fffeffffff\n"), unix.CAP_SYS_RESOURCE) {
		t.Error("a capability that is not there")
	}
	if !hasCapability([]byte("CapEff:\t000001ffffffffff\n"), unix.CAP_SYS_RESOURCE) {
		t.Error("a capability is not seen")
	}
}

func TestOldInstallation(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	if o := lookOld(l); o.Manifests != nil || o.EtcdData != "" || o.CAName+o.CAOrg != "" || o.CAErr != nil || o.Intent != nil || o.IntentErr != nil {
		t.Errorf("found in an empty folder: %+v", o)
	}
	l.Root = plant(t, tree{"/etc/kubernetes/manifests/kube-apiserver.yaml": "{", "/var/lib/etcd/member/snap/db": "{", "/var/lib/hactl/etcd-intent.json": "{"})
	store := must.Get(pki.New(pki.Config{Dir: l.PKI(), Cluster: "test"}))(t)
	must.Get(store.EnsureCAs())(t)
	o := lookOld(l)
	if len(o.Manifests) != 1 || o.EtcdData != l.Under("/var/lib/etcd") || o.CAOrg != "test" || o.IntentErr == nil {
		t.Errorf("%+v", o)
	}
	must.Do(t, os.WriteFile(filepath.Join(l.PKI(), "ca.crt"), []byte("x"), 0o600))
	if o := lookOld(l); o.CAErr == nil {
		t.Error("a broken CA is not seen")
	}
}

// A program whose version preflight itself asks for is not an old installation, but one that
// somebody else has started is.
func TestWhatPreflightAsksIsNotFound(t *testing.T) {
	program := filepath.Join(t.TempDir(), "kube-apiserver")
	sleep := must.Get(os.ReadFile("/bin/sleep"))(t)
	must.Do(t, os.WriteFile(program, sleep, 0o700))
	asked, theirs := exec.Command(program, "1000"), exec.Command("sh", "-c", program+" 1000 & wait")
	theirs.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	for _, c := range []*exec.Cmd{asked, theirs} {
		must.Do(t, c.Start())
	}
	t.Cleanup(func() {
		_ = errors.Join(asked.Process.Kill(), syscall.Kill(-theirs.Process.Pid, syscall.SIGKILL))
		_, _ = asked.Wait(), theirs.Wait()
	})
	testwait.For(t, "the process of somebody else", time.Minute, func() error {
		var found []int
		for _, p := range lookOld(layout.Layout{Root: t.TempDir()}).Processes {
			found = append(found, parentOf(p.PID))
		}
		if slices.Contains(found, os.Getpid()) {
			t.Fatal("it finds what preflight asks")
		}
		if !slices.Contains(found, theirs.Process.Pid) {
			return fmt.Errorf("found are children of %v", found)
		}
		return nil
	})
}

func FuzzARPPacket(f *testing.F) {
	addr := netip.MustParseAddr("10.245.1.11")
	f.Add(arpProbe(net.HardwareAddr{2, 0, 0, 0, 0, 1}, addr))
	f.Add([]byte{})
	f.Add(make([]byte, arpBytes))
	f.Fuzz(func(t *testing.T, packet []byte) {
		if mac := claims(packet, addr); mac != "" {
			if _, err := net.ParseMAC(mac); err != nil {
				t.Errorf("%q", mac)
			}
		}
	})
}

func TestClaims(t *testing.T) {
	addr, other := netip.MustParseAddr("10.245.1.11"), netip.MustParseAddr("10.245.1.12")
	probe := arpProbe(net.HardwareAddr{2, 0, 0, 0, 0, 1}, addr)
	if len(probe) != arpBytes {
		t.Fatalf("a probe of %d bytes", len(probe))
	}
	if got := claims(probe, addr); got != "" {
		t.Errorf("another master asks who has our address, and is taken for its owner: %q", got)
	}
	if got := claims(probe, other); got != "" {
		t.Errorf("a probe for another address: %q", got)
	}
	reply := slices.Clone(probe)
	reply[7] = 2
	copy(reply[14:18], []byte{10, 245, 1, 11})
	copy(reply[24:28], []byte{0, 0, 0, 0})
	if got := claims(reply, addr); got != "02:00:00:00:00:01" {
		t.Errorf("a reply: %q", got)
	}
	if got := claims(reply, other); got != "" {
		t.Errorf("a reply about another address: %q", got)
	}
	ordinary := slices.Clone(probe) // a machine that already has its address asks for ours
	copy(ordinary[14:18], []byte{10, 245, 1, 12})
	if got := claims(ordinary, addr); got != "" {
		t.Errorf("an ordinary question: %q", got)
	}
}

// The following tests run on separate simulated machines: see insides.

// findsInside expects that the named part finds each of want, whose problem and fix may be parts of the real ones.
func findsInside(t *testing.T, name string, want ...Finding) (all []Finding) {
	t.Helper()
	inside(t, name, &all)
	for _, w := range want {
		if !slices.ContainsFunc(all, func(x Finding) bool {
			return x.Check == w.Check && x.Level == w.Level && strings.Contains(x.Problem, w.Problem) && strings.Contains(x.Fix, w.Fix)
		}) {
			t.Errorf("%s: found %+v, want %+v", name, all, w)
		}
	}
	return all
}

func TestASmallDisk(t *testing.T) {
	findsInside(t, "small disk", Finding{Check: CheckSpace, Level: Error, Problem: "64 MiB free"}, Finding{Check: CheckFsync, Level: Warning, Problem: "in memory"})
}

func TestAFullDisk(t *testing.T) {
	findsInside(t, "full disk", Finding{Check: CheckFsync, Level: Error, Problem: "no space left"})
}

func TestAReadOnlyDisk(t *testing.T) {
	findsInside(t, "read-only", Finding{Check: CheckSpace, Level: Error, Problem: "is read-only"})
}

// insideDisk returns the findings about a disk with these mount options.
func insideDisk(options string) func() (any, error) {
	return func() (any, error) {
		if err := run("mount -t tmpfs -o " + options + " tmpfs /mnt"); err != nil {
			return nil, err
		}
		l := layout.Layout{Root: "/mnt"}
		f := Facts{Cluster: config.Default(), Fsync: measureFsync(context.Background(), l.EtcdData(), 20, time.Second), Volumes: lookVolumes(l, nil)}
		return evaluate(&f, checksNamed(CheckFsync, CheckSpace)), nil
	}
}

// the Kubernetes binaries exist, but cannot run.
func TestProgramsOnANoexecDisk(t *testing.T) {
	findsInside(t, "noexec", Finding{Check: CheckPrograms, Level: Error, Problem: "/mnt/kube/kube-apiserver cannot run: /mnt is mounted noexec", Fix: "remount,exec /mnt"})
}

func insideNoexec() (any, error) {
	if err := run("mount -t tmpfs -o noexec tmpfs /mnt", "mkdir /mnt/kube", "cp /bin/true /mnt/kube/kube-apiserver"); err != nil {
		return nil, err
	}
	f := Facts{Programs: []Program{lookProgram(context.Background(), "/mnt/kube/kube-apiserver", true)}}
	return evaluate(&f, checksNamed(CheckPrograms)), nil
}

func TestNoSystemdOrNoDBus(t *testing.T) {
	for name, check := range map[string]string{"no systemd": CheckSystemd, "no bus": CheckDBus} {
		if all := findsInside(t, name, Finding{Check: check, Level: Error}); len(all) != 1 {
			t.Errorf("%s: found %+v", name, all)
		}
	}
}

// insideSystemd returns the findings about systemd after these commands have filled an empty /run.
func insideSystemd(commands ...string) func() (any, error) {
	return func() (any, error) {
		if err := run(append([]string{"mount -t tmpfs tmpfs /run"}, commands...)...); err != nil {
			return nil, err
		}
		f := Facts{Systemd: lookSystemd(context.Background())}
		return evaluate(&f, checksNamed(CheckSystemd, CheckDBus)), nil
	}
}

// duplicates returns the result of a probe for the machine's own address.
type duplicates struct {
	Alone, Together []string
	Neighbour       string
}

// Two machines in one network, with the kernel's own ARP: each answers for the address while it
// has it.
func TestAnotherMachineWithOurAddress(t *testing.T) {
	var d duplicates
	inside(t, "two of us", &d)
	if len(d.Alone) > 0 {
		t.Errorf("alone, %v answered", d.Alone)
	}
	if !slices.Equal(d.Together, []string{d.Neighbour}) {
		t.Errorf("%v answered, want %s", d.Together, d.Neighbour)
	}
}

const testMAC = "02:00:00:00:00:02"

// neighbour is another machine in the same network: a process with a separate network namespace.
type neighbour struct {
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	stdout io.Reader
}

// newNeighbour starts one. This machine gets 10.9.9.1, and the other one no address yet.
func newNeighbour() (*neighbour, error) {
	n := &neighbour{cmd: insideCommand("neighbour")}
	n.cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWNET // in this user namespace
	n.cmd.SysProcAttr.UidMappings, n.cmd.SysProcAttr.GidMappings = nil, nil
	var err error
	if n.stdin, err = n.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	if n.stdout, err = n.cmd.StdoutPipe(); err != nil {
		return nil, err
	}
	n.cmd.Stderr = os.Stderr
	if err := n.cmd.Start(); err != nil {
		return nil, err
	}
	link := fmt.Sprintf("ip link add name here type veth peer name there address %s netns %d", testMAC, n.cmd.Process.Pid)
	if err := run(link, "ip address add 10.9.9.1/24 dev here", "ip link set here up"); err != nil {
		n.end()
		return nil, err
	}
	return n, n.do("ip link set there up")
}

// do runs a command there.
func (n *neighbour) do(command string) error {
	if _, err := fmt.Fprintln(n.stdin, command); err != nil {
		return err
	}
	_, err := n.stdout.Read(make([]byte, 1))
	return err
}

func (n *neighbour) end() { n.stdin.Close(); _ = n.cmd.Wait() }

// insideNeighbour runs each command that it receives, and reports when it is done.
func insideNeighbour() (any, error) {
	commands := bufio.NewScanner(os.Stdin)
	for commands.Scan() {
		if err := run(commands.Text()); err != nil {
			return nil, err
		}
		fmt.Print(".")
	}
	return nil, commands.Err()
}

func insideTwoOfUs() (any, error) {
	n, err := newNeighbour()
	if err != nil {
		return nil, err
	}
	defer n.end()
	d := duplicates{Neighbour: testMAC}
	if err := n.do("ip address add 10.9.9.2/24 dev there"); err != nil {
		return nil, err
	}
	if d.Alone, err = lookDuplicates(context.Background(), "10.9.9.1"); err != nil {
		return nil, err
	}
	if err := n.do("ip address add 10.9.9.1/24 dev there"); err != nil {
		return nil, err
	}
	d.Together, err = lookDuplicates(context.Background(), "10.9.9.1")
	return d, err
}

// Gather on a complete simulated machine.
func TestAWholeMachine(t *testing.T) {
	var r Report
	inside(t, "whole", &r)
	if r.Master != "m2" {
		t.Errorf("this is master %q, want m2, by its address", r.Master)
	}
	levels := map[string]string{}
	for _, f := range r.Findings {
		levels[f.Check] = f.Level
	}
	for check, level := range map[string]string{
		CheckSystemd: Error, CheckOld: Error, "Port-6443": Error, "Port-7946": Error,
		CheckToken: Error, CheckPrograms: Error, CheckName: Warning,
	} {
		if levels[check] != level {
			t.Errorf("%s: %q, want %s", check, levels[check], level)
		}
	}
	for _, check := range []string{CheckConfig, CheckAddress, CheckRoot, "Port-2379"} {
		if !slices.Contains(r.Passed, check) {
			t.Errorf("%s did not pass", check)
		}
	}
	if t.Failed() {
		var b strings.Builder
		_ = r.Table(&b)
		t.Log(b.String())
	}
}

func insideWhole() (any, error) {
	if err := run("mount -t tmpfs tmpfs /run", "mount -t tmpfs tmpfs /mnt", "ip link set lo up", "ip address add 10.9.9.2/24 dev lo", "hostname m1"); err != nil {
		return nil, err
	}
	c := config.Default()
	c.Name = "prod"
	c.Masters = []config.Master{{Name: "m1", Address: "10.9.9.1"}, {Name: "m2", Address: "10.9.9.2"}, {Name: "m3", Address: "10.9.9.3"}}
	c.Kubernetes.BinDir = "/mnt/none"
	l, err := net.Listen("tcp", ":6443")
	if err != nil {
		return nil, err
	}
	defer l.Close()
	u, err := net.ListenPacket("udp", "10.9.9.2:7946")
	if err != nil {
		return nil, err
	}
	defer u.Close()
	old := layout.Layout{Root: "/mnt"}
	if err := atomicfile.MkdirWrite(filepath.Join(old.Kubernetes(), "manifests/etcd.yaml"), nil, 0o600, 0o755); err != nil {
		return nil, err
	}
	return NewReport(Gather(context.Background(), Config{Cluster: c, Layout: old}), nil), nil
}

// A control plane that somebody else started is found by its processes.
func TestAnotherControlPlaneRuns(t *testing.T) {
	findsInside(t, "old cluster", Finding{Check: CheckOld, Level: Error, Problem: "kube-apiserver (pid "})
}

func insideOldCluster() (any, error) {
	const program = "/mnt/kube-apiserver"
	if err := run("mount -t tmpfs tmpfs /mnt", "cp /bin/cat "+program); err != nil {
		return nil, err
	}
	cmd := exec.Command("sh", "-c", program+"; :") // it reads until its input ends, and is not our child
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	defer func() { stdin.Close(); _ = cmd.Wait() }()
	if _, err := stdin.Write([]byte{'x'}); err != nil {
		return nil, err
	}
	if _, err := io.ReadFull(stdout, make([]byte, 1)); err != nil { // it is running
		return nil, err
	}
	if err := os.Remove(program); err != nil { // like during an upgrade
		return nil, err
	}
	if v := lookServing(context.Background(), func(string) bool { return true }); !strings.Contains(v, "coreutils") {
		return nil, fmt.Errorf("the program that runs says that it is %q", v)
	}
	if v := lookServing(context.Background(), ownUnit); v != "" {
		return nil, fmt.Errorf("somebody else's API server counts as ours: %q", v)
	}
	f := Facts{Old: lookOld(layout.Layout{Root: "/mnt"})}
	return evaluate(&f, checksNamed(CheckOld)), nil
}

// If a process releases a port while preflight looks for it, like an agent that restarts, the
// port counts as free.
func TestAReleasedPortIsFree(t *testing.T) {
	fd := must.Get(unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0))(t)
	must.Do(t, unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}})) // bound but not listening, so no table contains it
	local := must.Get(unix.Getsockname(fd))(t)
	ports := []PortUse{{Port: config.Port{Address: "127.0.0.1", Port: local.(*unix.SockaddrInet4).Port}, Net: "tcp"}}
	if unknown := lookAtPorts(t.Context(), ports); !unknown || !ports[0].Taken {
		t.Fatalf("a bound port: %+v", ports[0])
	}
	must.Do(t, unix.Close(fd))
	if unknown := lookAtPorts(t.Context(), ports); unknown || ports[0].Taken {
		t.Errorf("a port that was let go: %+v", ports[0])
	}
}
