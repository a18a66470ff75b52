package converge

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
	"github.com/hactl/hactl/test/must"
)

func render(t *testing.T, change func(*config.Cluster)) map[string]string {
	t.Helper()
	c := config.Default()
	c.Name = "prod"
	c.Masters = []config.Master{{Name: m1, Address: "10.0.0.1"}, {Name: m2, Address: "10.0.0.2"}, {Name: m3, Address: "10.0.0.3"}}
	if change != nil {
		change(c)
	}
	files := must.Get(RenderUnits(c, m1, layout.Layout{}, master.Binaries{Hactl: "/opt/hactl/bin/hactl", Podmaster: "/opt/hactl/bin/podmaster", KubeBin: "/opt/hactl/kube"}, systemd.Options{Version: 252}))(t)
	out := map[string]string{}
	for _, f := range files {
		out[f.Name] = string(f.Text)
	}
	return out
}

func TestUnits(t *testing.T) {
	units := render(t, nil)
	if len(units) != 8 {
		t.Errorf("%d units", len(units))
	}
	for name, text := range units {
		if name != Target && !strings.Contains(units[Target], " "+name) && !strings.Contains(units[Target], "="+name) {
			t.Errorf("%s does not start %s", Target, name)
		}
		if name != Target && !strings.Contains(text, "\nPartOf="+Target+"\nAfter="+Target+"\n") {
			t.Errorf("%s does not stop %s, and wait for that:\n%s", Target, name, text)
		}
		if strings.HasSuffix(name, ".service") && (!strings.Contains(text, "WantedBy="+Target) || !strings.Contains(text, "Type=notify") || strings.Contains(text, "append:")) {
			t.Errorf("%s:\n%s", name, text)
		}
	}
	if !strings.Contains(units[Socket], "ListenStream=10.0.0.1:6443") || !strings.Contains(units["hactl-lb.service"], "Sockets="+Socket) {
		t.Errorf("the front door's socket:\n%s%s", units[Socket], units["hactl-lb.service"])
	}
	moves := render(t, func(c *config.Cluster) { c.FrontDoor.Host, c.FrontDoor.Virtual = "10.0.0.10", true })
	if !strings.Contains(moves[Socket], "ListenStream=10.0.0.1:6443\nListenStream=10.0.0.10:6443\n") {
		t.Errorf("a front door that moves:\n%s", moves[Socket])
	}
	all := render(t, func(c *config.Cluster) {
		c.FrontDoor.Host, c.FrontDoor.Virtual, c.FrontDoor.AllAddresses = "10.0.0.10", true, true
	})
	if !strings.Contains(all[Socket], "ListenStream=6443\n") || strings.Count(all[Socket], "ListenStream=") != 1 {
		t.Errorf("a second socket could not be bound beside the one for all addresses:\n%s", all[Socket])
	}
}

// Secret files named by the configuration are visible to the agent, and to the unit whose command
// line names them.
func TestPlacedSecretsAreHidden(t *testing.T) {
	const tokens, s3 = "/srv/tokens.csv", "/srv/s3"
	units := render(t, func(c *config.Cluster) {
		c.APIServer.TokenAuthFile, c.Etcd.Backup.S3.CredentialsFile = tokens, s3
		c.Singletons = append(c.Singletons, config.Singleton{Name: "own", TTL: c.Singletons[0].TTL, Command: []string{"/usr/bin/own"}})
	})
	for name, text := range units {
		if !strings.HasSuffix(name, ".service") {
			continue
		}
		_, hidden, _ := strings.Cut(text, "InaccessiblePaths=")
		hidden, _, _ = strings.Cut(hidden, "\n")
		for path, sees := range map[string]bool{
			tokens: name == "hactl-agent.service" || name == "kube-apiserver.service",
			s3:     name == "hactl-agent.service",
		} {
			if strings.Contains(hidden+" ", "-"+path+" ") == sees {
				t.Errorf("%s sees %s: %v, want %v", name, path, !sees, sees)
			}
		}
	}
}

// A user's program may generate code at run time, like Java, and has its own directory. Kubernetes'
// programs need neither.
func TestUserProgramsHaveAWritableFolder(t *testing.T) {
	units := render(t, func(c *config.Cluster) {
		c.Singletons = append(c.Singletons, config.Singleton{Name: "own", TTL: c.Singletons[0].TTL, Command: []string{"/usr/bin/own"}})
	})
	for name, text := range units {
		if !strings.HasSuffix(name, ".service") {
			continue
		}
		own := name == "podmaster@own.service"
		if strict := strings.Contains(text, "MemoryDenyWriteExecute=yes"); strict == own {
			t.Errorf("%s may make no code: %v", name, strict)
		}
		if has := strings.Contains(text, "StateDirectory=podmaster/own\n"); has != own {
			t.Errorf("%s has the folder of podmaster@own: %v", name, has)
		}
	}
}

// A unit's file changes exactly if something that its program uses changes, because this decides
// what is restarted.
func TestAUnitChangesWithItsConfiguration(t *testing.T) {
	before := render(t, nil)
	for what, c := range map[string]struct {
		change func(*config.Cluster)
		want   string
	}{
		"etcd's heartbeat": {func(c *config.Cluster) { c.Etcd.Heartbeat = 200 * time.Millisecond; c.Etcd.Election = 2 * time.Second }, "hactl-etcd.service"},
		"its address": {func(c *config.Cluster) { c.Masters[0].Address = "10.0.0.9" },
			"hactl-agent.service hactl-etcd.service hactl-lb.socket hactl-lb.service kube-apiserver.service podmaster@kube-controller-manager.service podmaster@kube-scheduler.service"},
		"another's address":        {func(c *config.Cluster) { c.Masters[1].Address = "10.0.0.9" }, "podmaster@kube-controller-manager.service podmaster@kube-scheduler.service"},
		"a name of the front door": {func(c *config.Cluster) { c.FrontDoor.SANs = []string{"k8s.example.com"} }, ""},
		"backups":                  {func(c *config.Cluster) { c.Etcd.Backup.Keep = 7 }, ""},
		"the checks":               {func(c *config.Cluster) { c.LoadBalancer.Check.Fall = 5 }, "hactl-lb.service kube-apiserver.service"}, // an API server drains for as long as the checks take
		"the watchdog":             {func(c *config.Cluster) { c.Watchdog.Fall = 9 }, ""},
		"an argument":              {func(c *config.Cluster) { c.APIServer.ExtraArgs = map[string]string{"v": "3"} }, "kube-apiserver.service"},
		"one more master":          {func(c *config.Cluster) { c.Masters = append(c.Masters, config.Master{Name: "m4", Address: "10.0.0.4"}) }, "podmaster@kube-controller-manager.service podmaster@kube-scheduler.service"},
	} {
		var changed []string
		after := render(t, c.change)
		for _, name := range []string{"hactl-agent.service", "hactl-etcd.service", Socket, "hactl-lb.service", Target, "kube-apiserver.service", "podmaster@kube-controller-manager.service", "podmaster@kube-scheduler.service"} {
			if before[name] != after[name] {
				changed = append(changed, name)
			}
		}
		if got := strings.Join(changed, " "); got != c.want {
			t.Errorf("%s: changed %q, want %q", what, got, c.want)
		}
	}
}

// Files that Kubernetes' binaries read only at the start affect their unit: those that their
// command line names, except files that they read again or write.
func TestAUnitChangesWithTheFilesThatItReads(t *testing.T) {
	dir := t.TempDir()
	l := layout.Layout{Root: dir}
	file := func(name string) string { return filepath.Join(dir, name) }
	hash := func(change string) string {
		for _, name := range []string{"tokens.csv", "scheduler.conf", "audit.log", "authentication.yaml", "etc/kubernetes/pki/ca.crt"} {
			text := "old"
			if name == change {
				text = "new"
			}
			must.Do(t, atomicfile.MkdirWrite(file(name), []byte(text), 0o600, 0o700))
		}
		return fingerprint(config.Default(), l, config.Master{}, units.Unit{Name: master.APIServer, Exec: []string{
			"/opt/kube/kube-apiserver", "--token-auth-file=" + file("tokens.csv"), "--kubeconfig=" + file("scheduler.conf"), "--audit-log-path=" + file("audit.log"),
			"--authentication-config=" + file("authentication.yaml"), "--client-ca-file=" + file("etc/kubernetes/pki/ca.crt"), "--v=3",
		}}, "")
	}
	before := hash("")
	for name, changes := range map[string]bool{"tokens.csv": true, "scheduler.conf": true, "audit.log": false, "authentication.yaml": false, "etc/kubernetes/pki/ca.crt": false} {
		if got := hash(name) != before; got != changes {
			t.Errorf("another %s: a new process is needed: %v, want %v", name, got, changes)
		}
	}
}

// If possible, a balancer reloads a changed configuration. If it must restart, its socket
// stays open, unless that has changed, too.
func TestBalancersAreUpgradedInPlace(t *testing.T) {
	const (
		service = "hactl-lb.service"
		closed  = "stop hactl-lb.socket, stop hactl-lb.service, start hactl-lb.socket, start hactl-lb.service"
	)
	for _, c := range []struct {
		what     string
		masters  int
		unit     string
		inPlace  bool
		stubborn bool
		want     string
	}{
		{"the configuration changed", 3, service, true, false, "reload hactl-lb.service"},
		{"the unit changed", 3, service, false, false, "restart hactl-lb.service"},
		{"the unit changed, and there is no other front door", 1, service, false, false, "restart hactl-lb.service"},
		{"its successor does not serve", 3, service, true, true, "reload hactl-lb.service, restart hactl-lb.service"},
		{"the address changed", 1, Socket, false, false, closed},
		{"another unit changed", 3, "hactl-agent.service", false, false, "restart hactl-agent.service"},
	} {
		synctest.Test(t, func(t *testing.T) {
			sd := &fakeHost{stubborn: c.stubborn}
			r := duringBootstrap(t, sd, c.masters)
			must.Do(t, r.Journal.MustRestart(c.unit, c.inPlace))
			must.Do(t, r.BringUp(t.Context(), c.unit))
			if got := strings.Join(sd.calls, ", "); got != c.want || len(r.Journal.Restart) > 0 {
				t.Errorf("%s: %s, want %s; to be restarted still: %v", c.what, got, c.want, r.Journal.Restart)
			}
		})
	}
}

// full is a fake systemd on a master whose etcd has no space left: no podmaster gets a term, and
// each one exits whenever it starts.
type full struct{ fakeHost }

func (f *full) State(_ context.Context, name string) (units.State, error) {
	if strings.HasPrefix(name, master.Podmaster) {
		return units.State{Active: units.Activating, LastExit: "exit status 5"}, nil
	}
	return units.State{Active: units.Active}, nil
}

func (f *full) Restart(_ context.Context, name string, _ bool) error {
	if strings.HasPrefix(name, master.Podmaster) {
		return errors.New("job failed")
	}
	return nil
}

// A larger quota is applied although the podmasters cannot start before that. If they fail for
// any other reason, bootstrap waits for them.
func TestPodmastersDoNotBlockBootstrapWithoutSpace(t *testing.T) {
	const scheduler, controllers = "podmaster@kube-scheduler.service", "podmaster@kube-controller-manager.service"
	for alarm, done := range map[string]bool{"NOSPACE": true, "": false} {
		synctest.Test(t, func(t *testing.T) {
			r := duringBootstrap(t, &full{}, 3)
			r.Report = func(context.Context, *config.Cluster) (*status.Report, error) {
				return &status.Report{Etcd: status.Etcd{Members: []status.Member{{Name: m1, Alarms: []string{alarm}}}}}, nil
			}
			r.order = []string{"hactl-agent.service", scheduler, controllers}
			r.Journal.Restart = []string{scheduler} // only its unit changed
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if _, err := r.start(ctx); (err == nil) != done {
				t.Errorf("alarm %q: %v, want done = %v", alarm, err, done)
			}
			if done && len(r.Journal.Restart) > 0 {
				t.Errorf("to be restarted still: %v", r.Journal.Restart)
			}
		})
	}
}

// After an upgrade the same command starts the new binaries, but what podmasters run continues.
func TestAnotherProgramNeedsANewProcess(t *testing.T) {
	c := config.Default()
	for name, changes := range map[string]bool{master.Etcd: true, master.Balancer: true, master.Agent: true, master.APIServer: false, "podmaster@kube-scheduler": false, "podmaster@own": false} {
		of := func(release string) string {
			return fingerprint(c, layout.Layout{}, config.Master{}, units.Unit{Name: name}, release)
		}
		if got := of("v1") != of("v2"); got != changes {
			t.Errorf("%s: a new process is needed: %v, want %v", name, got, changes)
		}
	}
}

// The agent's sandbox allows it to write to the places in the configuration.
func TestTheAgentCanWriteToTheBackupFolders(t *testing.T) {
	unit := render(t, func(c *config.Cluster) {
		c.Token.File = "/srv/keys/token"
		c.Etcd.Backup.To = []string{"s3://bucket/x", "dir:///mnt/back%20ups", "dir:///var/backups/hactl"}
	})["hactl-agent.service"]
	if want := ` -/var/backups/hactl -/srv/keys "-/mnt/back ups"` + "\n"; !strings.Contains(unit, want) {
		t.Errorf("no %s in\n%s", want, unit)
	}
}

func TestAChangedFingerprintOnlyReloads(t *testing.T) {
	service := "hactl-lb.service"
	before := render(t, nil)[service]
	checks := render(t, func(c *config.Cluster) { c.LoadBalancer.Check.Fall = 5 })[service]
	if before == checks || !sameButFingerprint([]byte(before), []byte(checks)) {
		t.Error("other checks need more than a reload")
	}
	if sameButFingerprint([]byte(before), []byte(strings.Replace(before, "Nice=-5", "Nice=-6", 1))) || sameButFingerprint(nil, nil) {
		t.Error("another sandbox, or a new unit, is taken for a reload")
	}
}

// A member reads its switches only when it starts. The agent's need no restart of etcd.
func TestADisabledAdditionRestartsTheMember(t *testing.T) {
	without := func(off ...config.Addition) string {
		c := config.Default()
		c.Etcd.Disable = off
		return fingerprint(c, layout.Layout{}, config.Master{}, units.Unit{Name: master.Etcd}, "v1")
	}
	for _, a := range config.Additions() {
		if got, want := without(a) != without(), a != config.StandIn && a != config.AutoRebuild; got != want {
			t.Errorf("%s: a new process is needed: %v, want %v", a, got, want)
		}
	}
}
