package systemd

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
)

var update = flag.Bool("update", false, "write the golden files")

// masterUnits returns a master's units, like internal/master.
func masterUnits() []units.Unit {
	hactl := func(name, description string, watchdog time.Duration, args ...string) units.Unit {
		return units.Unit{
			Name: name, Description: description, Exec: append([]string{"/usr/local/bin/hactl"}, args...),
			Notify: true, WatchdogSec: watchdog, StopTimeout: 30 * time.Second,
		}
	}
	etcd := hactl("hactl-etcd", "etcd member", 30*time.Second, "etcd", "run", "--name", "m1")
	etcd.StartTimeout = 10 * time.Minute
	agent := hactl("hactl-agent", "agent", 30*time.Second, "agent", "--name", "m1")
	agent.After = []string{"hactl-etcd", "hactl-lb"}
	return []units.Unit{
		etcd,
		{
			Name: "kube-apiserver", Description: "Kubernetes API server", Notify: true, After: []string{"hactl-etcd"}, StopTimeout: 130 * time.Second,
			Exec: []string{"/opt/hactl/kube/kube-apiserver", "--advertise-address=10.245.1.11", "--tls-cipher-suites=A,B", "--service-account-issuer=https://kubernetes.default.svc"},
			Env:  []string{"GOGC=75"},
		},
		hactl("hactl-lb", "load balancer", 10*time.Second, "lb", "run", "--from-masters", "--name", "m1"),
		{
			Name: "podmaster@kube-scheduler", Description: "kube-scheduler, on one master at a time", Notify: true,
			WatchdogSec: 2500 * time.Millisecond, StopTimeout: 30 * time.Second, After: []string{"hactl-lb"},
			Exec: []string{"/usr/local/bin/podmaster", "--key", "kube-scheduler", "--whoami", "m1", "--", "/opt/hactl/kube/kube-scheduler", "--leader-elect=false"},
		},
		agent,
	}
}

func render(t *testing.T, u units.Unit) []byte {
	t.Helper()
	box := SandboxOf(layout.Layout{}, u.Name)
	if u.Name == "podmaster@trusted" {
		box.trust(layout.Layout{})
	}
	if u.Name == "hactl-lb" {
		box.SocketUnit = "hactl-lb.socket"
	}
	return must.Get(Render(u, box, Options{}))(t)
}

func TestGolden(t *testing.T) {
	for _, u := range masterUnits() {
		must.Golden(t, FileName(u.Name), string(render(t, u)), *update)
	}
	b := must.Get(RenderSocket("hactl-lb", "front door", "hactl.target", ":6443", "[::1]:7443"))(t)
	must.Golden(t, "hactl-lb.socket", string(b), *update)
}

// analyze runs systemd-analyze. It stops the test if systemd cannot check the units.
func analyze(t *testing.T, args ...string) ([]byte, string, error) {
	t.Helper()
	if _, err := exec.LookPath("systemd-analyze"); err != nil {
		t.Fatalf("%v: whether systemd takes the units cannot be checked; apt-get install systemd", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "systemd-analyze", args...)
	var out, errOut bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errOut
	err := cmd.Run()
	return out.Bytes(), errOut.String(), err
}

// write puts the units into a directory, with binaries that exist.
func write(t *testing.T) (dir string, files []string) {
	t.Helper()
	dir = t.TempDir()
	for _, u := range masterUnits() {
		u.Exec = append([]string{"/bin/true"}, u.Exec[1:]...)
		f := filepath.Join(dir, FileName(u.Name))
		must.Do(t, os.WriteFile(f, render(t, u), 0o644))
		files = append(files, f)
	}
	b := must.Get(RenderSocket("hactl-lb", "front door", "", ":6443"))(t)
	f := filepath.Join(dir, "hactl-lb.socket")
	must.Do(t, os.WriteFile(f, b, 0o644))
	return dir, append(files, f)
}

func TestSystemdAcceptsTheUnits(t *testing.T) {
	dir, files := write(t)
	_, errOut, err := analyze(t, append([]string{"verify", "--man=no", "--recursive-errors=no"}, files...)...)
	for l := range strings.Lines(errOut) {
		if strings.Contains(l, dir) || strings.Contains(l, "hactl") || strings.Contains(l, "kube-apiserver") || strings.Contains(l, "podmaster") {
			t.Errorf("verify: %s", l)
		}
	}
	if err != nil {
		t.Errorf("verify: %v\n%s", err, errOut)
	}
}

// systemd must detect an error, or the test above proves nothing.
func TestSystemdNoticesAFault(t *testing.T) {
	f := filepath.Join(t.TempDir(), "bad.service")
	must.Do(t, os.WriteFile(f, []byte("[Service]\nExecStart=relative\nProtectSystm=strict\n"), 0o644))
	if _, errOut, err := analyze(t, "verify", "--man=no", "--recursive-errors=no", f); err == nil {
		t.Errorf("verify is content with a bad unit: %s", errOut)
	}
}

func TestExposureIsLow(t *testing.T) {
	_, files := write(t)
	for _, f := range files {
		if !strings.HasSuffix(f, ".service") {
			continue
		}
		limit := "20"
		if filepath.Base(f) == FileName(unitAgent) {
			limit = "21" // it is root, and handles the other users' files
		}
		out, errOut, err := analyze(t, "security", "--offline=true", "--threshold="+limit, "--json=pretty", f)
		if err != nil {
			overall, _, _ := analyze(t, "security", "--offline=true", "--no-pager", f)
			t.Errorf("%s: exposure above %s tenths: %v %s\n%s", filepath.Base(f), limit, err, errOut, badLines(overall))
		}
		var rows []map[string]any
		if err := json.Unmarshal(out, &rows); err != nil || len(rows) < 50 {
			t.Errorf("%s: %d rows, %v: nothing was measured", filepath.Base(f), len(rows), err)
		}
	}
}

// The unit for podmaster without hactl is well confined, although it allows a user's program what
// most programs need.
func TestShippedUnitIsTight(t *testing.T) {
	text := must.Get(os.ReadFile("../../../deploy/systemd/podmaster@.service"))(t)
	f := filepath.Join(t.TempDir(), "podmaster@x.service")
	must.Do(t, os.WriteFile(f, bytes.ReplaceAll(text, []byte("/usr/local/bin/podmaster"), []byte("/bin/true")), 0o644))
	if _, errOut, err := analyze(t, "verify", "--man=no", "--recursive-errors=no", f); err != nil || strings.Contains(errOut, "podmaster@x") {
		t.Errorf("verify: %v\n%s", err, errOut)
	}
	if _, errOut, err := analyze(t, "security", "--offline=true", "--threshold=35", f); err != nil {
		overall, _, _ := analyze(t, "security", "--offline=true", "--no-pager", f)
		t.Errorf("exposure above 3.5: %v %s\n%s", err, errOut, badLines(overall))
	}
}

// A unit sees only the secrets that its command line names, directly or in a kubeconfig.
// test/masters checks a master's units against the whole table.
func TestCommandLinesOpenWhatTheyName(t *testing.T) {
	const conf, pki = "/etc/kubernetes/", "/etc/kubernetes/pki/"
	all := []string{pki + "ca.key", pki + "etcd/ca.key", pki + "apiserver.key", pki + "scheduler.key", pki + "hactl", conf + "admin.conf", conf + "super-admin.conf", "/etc/hactl/token"}
	for _, c := range []struct {
		unit string
		args []string
		sees []string
	}{
		{"hactl-lb", nil, nil},
		{"hactl-agent", nil, all},
		{"podmaster@own", nil, nil},
		{"podmaster@own", []string{"--kubeconfig", conf + "admin.conf"}, []string{conf + "admin.conf"}},
		{"podmaster@trusted", nil, []string{conf + "admin.conf"}},
		{"podmaster@trusted", []string{"--cert=" + pki + "ca.key.pub", "--folder=" + pki}, []string{conf + "admin.conf"}},
		{"podmaster@trusted", []string{"--key", pki + "apiserver.key", "sh -c 'cat " + pki + "hactl/admin.key'"}, []string{pki + "apiserver.key", pki + "hactl", conf + "admin.conf"}},
		{"podmaster@kube-scheduler", []string{"--kubeconfig=" + conf + "scheduler.conf"}, []string{pki + "scheduler.key"}},
		{"podmaster@kube-scheduler", []string{"--kubeconfig=" + conf + "super-admin.conf"}, []string{conf + "super-admin.conf"}},
	} {
		text := string(render(t, units.Unit{Name: c.unit, Exec: append([]string{"/x"}, c.args...)}))
		hidden := hiddenBy([]byte(text))
		for _, path := range all {
			if got, want := !under(hidden...)(path), slices.Contains(c.sees, path); got != want {
				t.Errorf("%s %v sees %s: %v, want %v", c.unit, c.args, path, got, want)
			}
		}
		_, writes, _ := strings.Cut(text, "ReadWritePaths=")
		writes, _, _ = strings.Cut(writes, "\n")
		if got, want := strings.Contains(writes, "/var/log/hactl"), c.unit == "hactl-agent" || c.unit == "podmaster@trusted"; got != want {
			t.Errorf("%s writes beside the audit log: %v, want %v", c.unit, got, want)
		}
	}
}

// A root process that reaches systemd or a container runtime can do anything on the host.
func TestWhichUnitsReachSystemdAndContainers(t *testing.T) {
	for unit, want := range map[string]bool{
		"hactl-etcd": false, "kube-apiserver": false, "hactl-lb": false, "podmaster@kube-scheduler": false, "podmaster@kube-controller-manager": false,
		"podmaster@own": false, "hactl-agent": true, "podmaster@trusted": true,
	} {
		text := render(t, units.Unit{Name: unit, Exec: []string{"/x"}})
		if made := bytes.Contains(text, []byte("\nExecStartPre=-+/bin/mkdir -p -m 0711 /run/containerd /run/crio\nExecStartPre=-+/bin/mkdir -p -m 0700 /run/nri\n")); made == want {
			t.Errorf("%s hides a runtime that starts later: %v, want %v", unit, made, !want)
		}
		hidden := hiddenBy(text)
		for _, path := range []string{
			"/run/dbus/system_bus_socket", "/run/systemd/private", "/run/containerd/containerd.sock", "/run/crio/crio.sock", "/run/nri/nri.sock",
			"/run/docker.sock", "/run/docker/containerd/containerd.sock", "/run/cri-dockerd.sock", "/run/podman/podman.sock", "/var/lib/kubelet/pods",
		} {
			if got := !under(hidden...)(path); got != want {
				t.Errorf("%s reaches %s: %v, want %v", unit, path, got, want)
			}
		}
		if under(hidden...)("/run/systemd/notify") {
			t.Errorf("%s cannot tell systemd that it is ready", unit)
		}
	}
}

// hiddenBy lists the paths that a unit file hides.
func hiddenBy(text []byte) []string { return setting(text, "InaccessiblePaths") }

// checkParts checks that a file contains each of has, and none of lacks.
func checkParts(t *testing.T, name, text string, has, lacks []string) {
	t.Helper()
	for _, part := range has {
		if !strings.Contains(text, part) {
			t.Errorf("%s: %q is missing:\n%s", name, part, text)
		}
	}
	for _, part := range lacks {
		if strings.Contains(text, part) {
			t.Errorf("%s: %q is there:\n%s", name, part, text)
		}
	}
}

func badLines(b []byte) string {
	var out []string
	for l := range strings.Lines(string(b)) {
		if strings.Contains(l, "✗") || strings.Contains(l, "Overall") {
			out = append(out, l)
		}
	}
	return strings.Join(out, "")
}

func TestRenderRefuses(t *testing.T) {
	for want, change := range map[string]func(*units.Unit, *Sandbox){
		"not a unit's name":                     func(u *units.Unit, _ *Sandbox) { u.Name = "../x" },
		"does not begin with an absolute path":  func(u *units.Unit, _ *Sandbox) { u.Exec = []string{"hactl"} },
		"exec: []":                              func(u *units.Unit, _ *Sandbox) { u.Exec = nil },
		"ExecStart: \"a\\nb\" has a control":    func(u *units.Unit, _ *Sandbox) { u.Exec = append(u.Exec, "a\nb") },
		"ExecStart: \"\\xff\" is not UTF-8":     func(u *units.Unit, _ *Sandbox) { u.Exec = append(u.Exec, "\xff") },
		"Description: \"a\\n[Service]\"":        func(u *units.Unit, _ *Sandbox) { u.Description = "a\n[Service]" },
		"Description: \"a\\\\\" does not fit":   func(u *units.Unit, _ *Sandbox) { u.Description = `a\` },
		"env: \"A\" is not KEY=value":           func(u *units.Unit, _ *Sandbox) { u.Env = []string{"A"} },
		"Environment: \"A=\\n\" has a control":  func(u *units.Unit, _ *Sandbox) { u.Env = []string{"A=\n"} },
		"WatchdogSec: -1s is negative":          func(u *units.Unit, _ *Sandbox) { u.WatchdogSec = -time.Second },
		"TimeoutStopSec: -1s is negative":       func(u *units.Unit, _ *Sandbox) { u.StopTimeout = -time.Second },
		"logFile: \"x.log\" is not an absolute": func(u *units.Unit, _ *Sandbox) { u.LogFile = "x.log" },
		"StandardOutput: \"append:/x\\n\"":      func(u *units.Unit, _ *Sandbox) { u.LogFile = "/x\n" },
		"hidden: \"x\" is not an absolute":      func(_ *units.Unit, b *Sandbox) { b.Hidden = []Hidden{{Path: "x"}} },
		"readWrite: \"x\" is not an absolute":   func(_ *units.Unit, b *Sandbox) { b.ReadWrite = []string{"x"} },
	} {
		u, box := masterUnits()[0], Sandbox{}
		change(&u, &box)
		if _, err := Render(u, box, Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Render = %v, want %q in it", err, want)
		}
	}
	for want, addresses := range map[string][]string{
		"no address": nil, `listen: "6443"`: {"6443"}, `listen: "host:6443"`: {"host:6443"}, `listen: ":0"`: {":0"}, `listen: ":70000"`: {":70000"},
	} {
		if _, err := RenderSocket("hactl-lb", "d", "", addresses...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("RenderSocket(%q) = %v, want %q in it", addresses, err, want)
		}
	}
}

func TestRenderVariants(t *testing.T) {
	plain := units.Unit{Name: "x", Exec: []string{"/bin/x"}}
	for name, c := range map[string]struct {
		unit      units.Unit
		box       Sandbox
		opt       Options
		has, lack []string
	}{
		"plain":         {plain, Sandbox{}, Options{}, []string{"Type=exec\n", "ExecStart=/bin/x\n", "PrivateTmp=yes", "ProtectHome=yes"}, []string{"NotifyAccess", "Watchdog", "ReadWritePaths", "RestartSteps", "Timeout", "StandardOutput", "Nice"}},
		"new systemd":   {plain, Sandbox{}, Options{Version: 254}, []string{"RestartSteps=3\nRestartMaxDelaySec=500ms\n"}, nil},
		"with a socket": {plain, Sandbox{SocketUnit: "x.socket"}, Options{Version: 254}, []string{"Restart=always\nRestartSec=0\nExecStopPost=-+/bin/sh -c ", "Sockets=x.socket\n"}, []string{"RestartSteps"}},
		"under /tmp":    {units.Unit{Name: "x", Exec: []string{"/tmp/x"}}, Sandbox{}, Options{}, nil, []string{"PrivateTmp"}},
		"under /root":   {plain, Sandbox{ReadWrite: []string{"/root/lab/var"}}, Options{}, []string{"ProtectHome=read-only", "ReadWritePaths=-/root/lab/var"}, nil},
		"/rootless":     {plain, Sandbox{ReadWrite: []string{"/rootless"}}, Options{}, []string{"ProtectHome=yes"}, nil},
		"log file":      {units.Unit{Name: "x", Exec: []string{"/x"}, LogFile: "/var/log/a b%.log"}, Sandbox{}, Options{}, []string{"StandardOutput=append:/var/log/a b%%.log\n"}, nil},
		"quoted":        {units.Unit{Name: "x", Exec: []string{"/x", "a b", `"$HOME" \ 100%`, "", "--f=é;#"}}, Sandbox{}, Options{}, []string{`ExecStart=/x "a b" "\"$$HOME\" \\ 100%%" "" "--f=é;#"` + "\n"}, nil},
		"environment":   {units.Unit{Name: "x", Exec: []string{"/x"}, Env: []string{"A=$b %c d"}}, Sandbox{}, Options{}, []string{`Environment="A=$b %%c d"` + "\n"}, nil},
		"half a second": {units.Unit{Name: "x", Exec: []string{"/x"}, WatchdogSec: 1500 * time.Millisecond, StartTimeout: 10}, Sandbox{}, Options{}, []string{"WatchdogSec=1500ms\nWatchdogSignal=SIGKILL\n", "TimeoutStartSec=1ms\n", "NotifyAccess=main"}, nil},
		"bus":           {plain, Sandbox{SystemBus: true}, Options{}, []string{"ProtectProc=default"}, []string{"PrivateUsers"}},
		"no namespaces": {plain, Sandbox{}, Options{NoUserNamespaces: true}, []string{"ProtectProc=invisible"}, []string{"PrivateUsers"}},
		"prepared":      {plain, Sandbox{Prepare: []string{"/bin/p", "a b"}}, Options{}, []string{"ExecStartPre=-+/bin/p \"a b\"\nExecStart=/bin/x\n"}, nil},
		"makes code":    {plain, Sandbox{JIT: true}, Options{}, []string{"LockPersonality=yes\nRestrictNamespaces=yes\n"}, []string{"MemoryDenyWriteExecute"}},
		"children":      {plain, Sandbox{Children: true}, Options{}, []string{"OOMPolicy=continue\n"}, nil},
	} {
		b, err := Render(c.unit, c.box, c.opt)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		checkParts(t, name, string(b), c.has, c.lack)
	}
}

// systemd reads quoted text back unchanged, and it cannot end its line.
func FuzzQuote(f *testing.F) {
	f.Add(`a "b" \c $D %e`, true)
	f.Add("", false)
	f.Fuzz(func(t *testing.T, s string, command bool) {
		q, err := word(s, command)
		if err != nil {
			return
		}
		if strings.ContainsFunc(q, unicode.IsControl) {
			t.Fatalf("control character in %q", q)
		}
		if got := unquote(q, command); got != s {
			t.Errorf("%q → %s → %q", s, q, got)
		}
	})
}

// unquote parses one word according to systemd.syntax(7) and systemd.service(5).
func unquote(q string, command bool) string {
	if len(q) >= 2 && q[0] == '"' {
		q = q[1 : len(q)-1]
	}
	var b strings.Builder
	for i := 0; i < len(q); i++ {
		if i+1 < len(q) && (q[i] == '\\' || (q[i] == '%' && q[i+1] == '%') || (command && q[i] == '$' && q[i+1] == '$')) {
			i++
		}
		b.WriteByte(q[i])
	}
	return b.String()
}
