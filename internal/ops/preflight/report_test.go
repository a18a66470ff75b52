package preflight

import (
	"encoding/json"
	"errors"
	"flag"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/must"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// faulty is a machine with all kinds of problems.
func faulty(t *testing.T) Facts {
	t.Helper()
	f := good(t)
	f.Peers = nil
	f.Systemd.BusErr = errors.New("dial unix /run/dbus/system_bus_socket: no such file or directory")
	f.take(6443, "tcp", Process{812, "haproxy", "haproxy.service"})
	f.Programs[2].Version = "v1.30.0\x1b[2J\nerror"
	f.Swap = 2 << 30
	return f
}

// The golden files show the format with a fixed choice of checks, so that a new check leaves them alone.
func TestReportsAreAsDocumented(t *testing.T) {
	report := func(f Facts, ignore []string) *Report {
		return newReport(f, checksNamed(CheckConfig, CheckName, CheckAddress, CheckSystemd, CheckDBus, portPrefix, CheckKubernetes, CheckFirewall, CheckSwap), ignore)
	}
	reports := map[string]*Report{
		"faulty":  report(faulty(t), nil),
		"ignored": report(faulty(t), []string{"port-6443", "DBus", "KubernetesVersion"}),
		"good":    report(good(t), nil),
		"unknown": report(Facts{ConfigErr: errors.New("read the configuration: no such file"), CPUs: 2, OpenFiles: 1 << 20, Memory: 4 << 30}, nil),
	}
	for name, r := range reports {
		var table, js strings.Builder
		must.Do(t, r.Table(&table))
		enc := json.NewEncoder(&js)
		enc.SetIndent("", "  ")
		enc.SetEscapeHTML(false)
		must.Do(t, enc.Encode(r))
		must.Golden(t, name+".table", table.String(), *update)
		must.Golden(t, name+".json", js.String(), *update)
	}
}

func TestExitCode(t *testing.T) {
	cases := []struct {
		facts  Facts
		ignore []string
		code   int
		hint   string
	}{
		{good(t), nil, exitcode.OK, ""},
		{faulty(t), nil, exitcode.Unhealthy, "DBus,Port-6443,KubernetesVersion"},
		{faulty(t), []string{"DBus", "Port-6443"}, exitcode.Unhealthy, "--ignore-preflight KubernetesVersion"},
		{faulty(t), []string{"Port-9443"}, exitcode.Unhealthy, "DBus,Port-6443"},
		{faulty(t), []string{"DBus", "Port-6443", "KubernetesVersion"}, exitcode.OK, ""},
		{faulty(t), []string{All}, exitcode.OK, ""},
	}
	for _, c := range cases {
		r := NewReport(c.facts, c.ignore)
		err := r.Err()
		if got := exitcode.Of(err); got != c.code || r.Ready != (c.code == exitcode.OK) {
			t.Errorf("ignoring %v: exit code %d, ready %v; want code %d", c.ignore, got, r.Ready, c.code)
		}
		if got := hintOf(errors.Join(err), ""); !strings.Contains(got, c.hint) {
			t.Errorf("ignoring %v: hint %q, want %q in it", c.ignore, got, c.hint)
		}
	}
}

// A program's output can neither forge a line of the table nor control the terminal.
func TestTableIsPlainText(t *testing.T) {
	var b strings.Builder
	must.Do(t, NewReport(faulty(t), nil).Table(&b))
	if strings.Contains(b.String(), "\x1b") || !strings.Contains(b.String(), "v1.30.0 [2J error") {
		t.Errorf("table:\n%q", b.String())
	}
}
