package apply

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"net/rpc"
	"net/rpc/jsonrpc"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/ops/preflight/probe"
	"github.com/hactl/hactl/test/must"
)

// network is three masters and some workers, with a firewall between them.
type network struct {
	*run
	blocks func(probe.Packet) bool
	old    []string // machines whose hactl cannot try ports

	mu        sync.Mutex
	sent      []probe.Packet
	listeners []string
	written   []string
	running   int // commands
}

// newNetwork plans to add the machines for which isNew is true.
func newNetwork(t *testing.T, workers int, isNew func(name string) bool) *network {
	n, c := &network{blocks: func(probe.Packet) bool { return false }}, config.DefaultV1()
	c.Name = "prod"
	for i := range 3 {
		c.Masters = append(c.Masters, config.Master{Name: fmt.Sprint("m", i+1), Address: fmt.Sprint("10.0.0.", i+1)})
	}
	for i := range workers {
		c.Workers = append(c.Workers, config.Worker{Name: fmt.Sprint("w", i+1), Address: fmt.Sprint("10.0.1.", i+1)})
	}
	file := plan.File{Path: filepath.Join(t.TempDir(), "hactl.deb")}
	must.Do(t, os.WriteFile(file.Path, nil, 0o600))
	cfg := Config{Desired: plan.Desired{Cluster: c}, Parallel: 2, Host: func(m config.Machine) remote.Runner { return station{n, m.Name} }}
	n.run = planned(cfg)
	var tasks []plan.Task
	for _, m := range c.Machines() {
		role, join := plan.Worker, plan.JoinWorker
		if m.Master {
			role, join = plan.Master, plan.JoinMaster
			tasks = append(tasks, plan.Task{Machine: m.Name, Action: plan.Reconfigure})
		}
		if !isNew(m.Name) {
			n.survey.found.Machines[m.Name] = plan.Facts{Role: role, Current: true}
			continue
		}
		tasks = append(tasks, plan.Task{Machine: m.Name, Action: plan.Install, Packages: []plan.Package{{Name: plan.Hactl, File: file}}},
			plan.Task{Machine: m.Name, Action: join})
	}
	*n.plan = plan.Plan{Check: c, Stages: []plan.Stage{{Tasks: tasks}}}
	return n
}

// check returns the errors of the checks, as the user reads them.
func (n *network) check(t *testing.T) string {
	t.Helper()
	err := n.result.fail(n.checks.prepare(t.Context()))
	if n.running > 0 {
		t.Errorf("%d commands still run, and hold ports or directories", n.running)
	}
	if err != nil {
		return err.Error()
	}
	return ""
}

func (n *network) locked(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

// station is a machine of a network.
type station struct {
	*network
	name string
}

func (s station) Run(_ context.Context, c remote.Command) (err error) {
	s.locked(func() { s.running++ })
	defer s.locked(func() { s.running-- })
	switch args := c.Args; {
	case slices.Contains(args, "--probe") && slices.Contains(s.old, s.name):
		return &remote.ExitError{Code: 2}
	case slices.Contains(args, "--probe"):
		server := rpc.NewServer()
		err = server.RegisterName("Probe", prober(s))
		server.ServeCodec(jsonrpc.NewServerCodec(struct {
			io.ReadCloser
			io.Writer
		}{io.NopCloser(c.Stdin), c.Stdout}))
	case args[1] == "preflight":
		_, err = io.WriteString(c.Stdout, `{"findings": []}`)
	case args[4] == "workspace":
		_, _ = io.WriteString(c.Stdout, "/workspace\n")
		_, err = io.Copy(io.Discard, c.Stdin)
	case args[4] == "put":
		s.locked(func() { s.written = append(s.written, args[5]) })
		if text, _ := io.ReadAll(c.Stdin); strings.HasSuffix(args[5], ".yaml") {
			_, err = config.Parse(args[5], text)
		}
	}
	return err
}

type prober station

func (p prober) Listen(ports []netip.AddrPort, r *probe.Ready) error {
	if *r = (probe.Ready{Listening: ports, UDP4: true, Firewall: "ufw"}); len(ports) > 0 {
		p.locked(func() { p.listeners = append(p.listeners, p.name) })
	}
	return nil
}

func (p prober) Send(packet probe.Packet, o *probe.Outcome) error {
	p.locked(func() { p.sent = append(p.sent, packet) })
	o.Refused = p.blocks(packet)
	return nil
}

func (p prober) Await(token string, arrived *bool) error {
	p.locked(func() {
		*arrived = slices.ContainsFunc(p.sent, func(s probe.Packet) bool { return s.Token == token && !p.blocks(s) })
	})
	return nil
}

func everyMachine(string) bool { return true }

func TestClosedPortsAreRefusedWithTheirRules(t *testing.T) {
	n := newNetwork(t, 2, everyMachine)
	n.blocks = func(p probe.Packet) bool {
		return p.To.Port() == 2380 && p.To.Addr().String() != "10.0.0.1" || p.To.String() == "10.0.1.2:8472" && p.From.String() == "10.0.1.1"
	}
	said := n.check(t)
	for _, want := range []string{
		"nothing was changed", "m2: Firewall: m1, m3 cannot reach its 2380/tcp (rejected)", "ufw allow proto tcp from $master", "the same rules as on m2",
		"w2: Firewall: w1 cannot reach its 8472/udp",
	} {
		if !strings.Contains(said, want) || strings.Contains(said, "m1: ") {
			t.Errorf("want %q, and nothing about m1, in:\n%s", want, said)
		}
	}
	n.Flags.Preflight, n.result = []string{"--ignore-preflight=firewall"}, newResult(*n.Config)
	if said := n.check(t); said != "" {
		t.Errorf("ignored: %s", said)
	}
}

func TestPortsAreTriedInLinearTime(t *testing.T) {
	packets := func(workers int) int {
		n := newNetwork(t, workers, everyMachine)
		if said := n.check(t); said != "" {
			t.Fatal(said)
		}
		return len(n.sent)
	}
	if a, b, c := packets(5), packets(10), packets(15); b <= a || c-b != b-a {
		t.Errorf("5, 10 and 15 workers need %d, %d and %d packets", a, b, c)
	}
}

func TestARunningClusterIsOnlyTriedAgainstNewMachines(t *testing.T) {
	n := newNetwork(t, 3, func(string) bool { return false })
	if n.blocks = func(probe.Packet) bool { return true }; n.check(t) != "" || len(n.sent) > 0 {
		t.Errorf("a new configuration depends on ports: %v", n.sent)
	}
	n = newNetwork(t, 3, func(name string) bool { return name == "w1" })
	n.old, n.blocks = []string{"m1"}, func(p probe.Packet) bool { return p.To.Addr().String() != "10.0.1.1" }
	said := n.check(t)
	if !strings.Contains(said, "m2: Firewall: w1 cannot reach its 8472/udp (no answer)\n") ||
		!strings.Contains(said, "w2: Firewall: w1 cannot") || strings.Contains(said, "m1: ") {
		t.Error(said)
	}
	if !slices.Equal(n.listeners, []string{"w1"}) {
		t.Errorf("the ports of %v were taken, but only w1 is new", n.listeners)
	}
}

func TestADryRunOnlyWritesToTheWorkspace(t *testing.T) {
	n := newNetwork(t, 1, everyMachine)
	n.DryRun = true
	if said := n.check(t); said != "" || len(n.written) != 8 ||
		slices.ContainsFunc(n.written, func(path string) bool { return !strings.HasPrefix(path, "/workspace/") }) {
		t.Errorf("%v: %s", n.written, said)
	}
}

func TestAWorkspaceEndsWithItsDialog(t *testing.T) {
	m, parent := fakePrograms(t, nil), t.TempDir()
	d := m.begin(t.Context(), shell("workspace", parent)...)
	dir, err := d.line()
	must.Do(t, errors.Join(err, os.WriteFile(filepath.Join(dir, "file"), nil, 0o600), d.Close()))
	if left, err := os.ReadDir(parent); err != nil || len(left) > 0 {
		t.Errorf("%v, %v", left, err)
	}
	if _, err := m.begin(t.Context(), shell("workspace", parent+"/missing")...).line(); err == nil || !strings.Contains(err.Error(), "mktemp") {
		t.Errorf("without its parent: %v", err)
	}
}

func TestResolve(t *testing.T) {
	// The lists are empty until an update has got their lock, which somebody else holds at first.
	const busy = `case "$*" in
		*update*) [ -e "$0.tried" ] && exec touch "$0.lists"; touch "$0.tried"
			printf 'E: Could not get lock /var/lib/apt/lists/lock. It is held by process 7 (apt-get)\n'
			printf 'E: Unable to lock directory /var/lib/apt/lists/\n'; exit 100;;
		*) [ -e "$0.lists" ] || { echo ' hactl-node : Depends: containerd but it is not installable'; exit 100; };;
		esac`
	const broken = `echo "E: Unmet dependencies. Try 'apt --fix-broken install' with no packages"; exit 100`
	// Only -y lets dnf take the key of a repository with repo_gpgcheck, which it keeps in its cache.
	const signed = `case " $* " in *" -y "*) exec touch "$0.key";; esac
		if [ -e "$0.key" ]; then echo Operation aborted.; else echo 'Error: Bad GPG signature'; fi; exit 1`
	for name, c := range map[string]struct{ file, program, script, audit, want string }{
		"apt's lists are locked": {"a.deb", "apt-get", busy, "", ""},
		"apt lacks containerd": {
			"a.deb", "apt-get", "echo ' a : Depends: containerd but it is not installable'; exit 100", "echo md5sums", "Depends: containerd",
		},
		"dpkg is at work":      {"a.deb", "apt-get", broken, "echo unpacked but not yet configured", ""},
		"packages are broken":  {"a.deb", "apt-get", broken, "", "Unmet dependencies"},
		"dnf would install":    {"a.rpm", "dnf", "echo Operation aborted. >&2; exit 1", "", ""},
		"dnf lacks a key":      {"a.rpm", "dnf", signed, "", ""},
		"dnf lacks containerd": {"a.rpm", "dnf", "echo '  - nothing provides containerd' >&2; exit 1", "", "nothing provides containerd"},
	} {
		t.Run(name, func(t *testing.T) {
			in := &inspection{machine: fakePrograms(t, map[string]string{c.program: c.script, "dpkg": c.audit, "sleep": ""}), dir: t.TempDir()}
			err := (&checks{Config: &Config{}}).resolve(t.Context(), in, []plan.File{{Path: c.file}})
			if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%v, want %q", err, c.want)
			}
		})
	}
}
