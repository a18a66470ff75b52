package master

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
)

func testHost(t *testing.T) *Host {
	t.Helper()
	c := config.Default()
	c.Name = "test"
	c.Masters = []config.Master{{Name: "m1", Address: "127.0.1.1"}, {Name: "m2", Address: "127.0.1.2"}, {Name: "m3", Address: "127.0.1.3"}}
	l := layout.Layout{Root: t.TempDir()}
	must.Do(t, l.MkdirAll())
	return must.Get(New(c, "m2", l, Binaries{Hactl: "/opt/hactl/hactl", Podmaster: "/opt/hactl/podmaster"}))(t)
}

func TestUnits(t *testing.T) {
	h := testHost(t)
	units := must.Get(h.Units())(t)
	var names []string
	for _, u := range units {
		names = append(names, u.Name)
		if !filepath.IsAbs(u.Exec[0]) {
			t.Errorf("%s runs %q, want an absolute path", u.Name, u.Exec[0])
		}
		if u.LogFile != h.layout.LogFile(u.Name) {
			t.Errorf("%s logs to %q", u.Name, u.LogFile)
		}
		if !u.Notify {
			t.Errorf("%s would count as active before it serves", u.Name)
		}
	}
	if got := UnitNames(h.config); !slices.Equal(got, names) {
		t.Errorf("UnitNames = %v, Units has %v", got, names)
	}
	want := "hactl-etcd kube-apiserver hactl-lb podmaster@kube-scheduler podmaster@kube-controller-manager hactl-agent"
	if got := strings.Join(names, " "); got != want {
		t.Errorf("order of starting\n got %s\nwant %s", got, want)
	}
}

func TestOnlyTheAPIServerGetsTheProxyAndOnlyIfAsked(t *testing.T) {
	for _, asked := range []bool{true, false} {
		h := testHost(t)
		h.config.Proxy = config.Proxy{URL: "http://proxy:3128", APIServer: asked}
		all := must.Get(h.Units())(t)
		for _, u := range all {
			env := strings.Join(u.Env, " ")
			if has := strings.Contains(env, "HTTPS_PROXY=http://proxy:3128"); has != (asked && u.Name == APIServer) || has && !strings.Contains(env, "127.0.1.3") {
				t.Errorf("proxy.apiServer is %v, and %s has %q", asked, u.Name, env)
			}
		}
	}
}

// A frozen podmaster must be dead before another one can take over its term.
func TestWatchdogFiresWithinTheTTL(t *testing.T) {
	h := testHost(t)
	units := must.Get(h.Units())(t)
	for _, s := range h.config.Singletons {
		u := unit(t, units, Podmaster+s.Name)
		if u.WatchdogSec <= 0 || u.WatchdogSec >= s.TTL {
			t.Errorf("%s: WatchdogSec %v, want more than 0 and less than the TTL %v", u.Name, u.WatchdogSec, s.TTL)
		}
	}
}

// hactl does not know whether a user's program may be suspended, and a TTL that the user has
// chosen is used as it is.
func TestOnlyKubernetesComponentsHaveQuickTerms(t *testing.T) {
	h := testHost(t)
	h.config.Singletons[1].TTL = 5 * time.Second
	h.config.Singletons = append(h.config.Singletons, config.Singleton{Name: "own", TTL: config.DefaultTTL, Command: []string{"/bin/own"}})
	units := must.Get(h.Units())(t)
	for i, s := range h.config.Singletons {
		env := unit(t, units, Podmaster+s.Name).Env
		for _, want := range []string{"PODMASTER_QUICK_TTL=1.3s", "PODMASTER_SUSPEND=true"} {
			if got := slices.Contains(env, want); got != (i == 0) {
				t.Errorf("%s: %s in %q: %v", s.Name, want, env, got)
			}
		}
	}
}

func TestTheOnlyMasterHasALongLease(t *testing.T) {
	h := testHost(t)
	h.config.Masters = h.config.Masters[1:2]
	h.config.Singletons[1].TTL = 5 * time.Second
	h.config.Singletons = append(h.config.Singletons, config.Singleton{Name: "own", TTL: config.DefaultTTL, Command: []string{"/bin/own"}})
	units := must.Get(h.Units())(t)
	for i, want := range []time.Duration{15 * time.Second, 5 * time.Second, config.DefaultTTL} {
		u := unit(t, units, Podmaster+h.config.Singletons[i].Name)
		if ttl := u.Exec[slices.Index(u.Exec, "--ttl")+1]; ttl != want.String() || u.WatchdogSec != want-want/6 || slices.Contains(u.Env, "PODMASTER_SUSPEND=true") {
			t.Errorf("%s: --ttl %s, WatchdogSec %v, %q; want %v", u.Name, ttl, u.WatchdogSec, u.Env, want)
		}
	}
}

func TestPodmasterAsksItsOwnMemberFirst(t *testing.T) {
	units := must.Get(testHost(t).Units())(t)
	u := unit(t, units, "podmaster@kube-scheduler")
	i := slices.Index(u.Exec, "--etcd-servers")
	want := "https://127.0.1.2:2379,https://127.0.1.1:2379,https://127.0.1.3:2379"
	if i < 0 || u.Exec[i+1] != want {
		t.Errorf("etcd servers: %v, want %s", u.Exec, want)
	}
	if i := slices.Index(u.Exec, "--"); i < 0 || filepath.Base(u.Exec[i+1]) != "kube-scheduler" || !slices.Contains(u.Exec[i:], "--leader-elect=false") {
		t.Errorf("child: %v", u.Exec)
	}
}

func TestNoRootNoFlag(t *testing.T) {
	h := testHost(t)
	h.layout = layout.Layout{}
	units := must.Get(h.Units())(t)
	if u := unit(t, units, Etcd); strings.Join(u.Exec, " ") != "/opt/hactl/hactl etcd run --name m2" {
		t.Errorf("on a real machine: %v", u.Exec)
	}
}

func TestWriteFilesTwiceChangesNothing(t *testing.T) {
	h := testHost(t)
	store := must.Get(pki.New(pki.Config{Dir: h.layout.PKI(), Cluster: "test"}))(t)
	must.Get(store.EnsureCAs())(t)
	must.Get(kube.EnsureEncryption(h.layout))(t)
	must.Do(t, h.WriteFiles())
	before := snapshot(t, h.layout.Root)
	must.Do(t, h.WriteFiles())
	if after := snapshot(t, h.layout.Root); after != before {
		t.Errorf("the second run changed files:\n%s\nbefore:\n%s", after, before)
	}
	if !strings.Contains(before, "admin.conf") || !strings.Contains(before, "etcd/peer.key") {
		t.Errorf("files:\n%s", before)
	}
}

func TestNewNeedsAKnownMaster(t *testing.T) {
	if _, err := New(config.Default(), "m9", layout.Layout{}, Binaries{}); err == nil || !strings.Contains(err.Error(), "m9") {
		t.Errorf("err = %v", err)
	}
}

func TestFindNamesEverythingThatIsMissing(t *testing.T) {
	p := Binaries{Hactl: "/nowhere/hactl", Podmaster: "/nowhere/podmaster", KubeBin: "/nowhere/kube"}
	err := p.Find(t.Context())
	if err == nil {
		t.Fatal("no error")
	}
	must.Contain(t, err.Error(), "/nowhere/hactl", "/nowhere/podmaster", "/nowhere/kube/kube-apiserver", "/nowhere/kube/kube-scheduler")
}

func unit(t *testing.T, all []units.Unit, name string) units.Unit {
	t.Helper()
	i := slices.IndexFunc(all, func(u units.Unit) bool { return u.Name == name })
	if i < 0 {
		t.Fatalf("no unit %s", name)
	}
	return all[i]
}

// snapshot lists every file below dir with its size and time.
func snapshot(t *testing.T, dir string) string {
	t.Helper()
	var b strings.Builder
	err := filepath.Walk(dir, func(path string, fi os.FileInfo, err error) error {
		if err == nil && fi.Mode().IsRegular() {
			b.WriteString(path + " " + fi.ModTime().String() + "\n")
		}
		return err
	})
	must.Do(t, err)
	return b.String()
}

// An older podmaster must run the same unit, and nothing else may restart, least of all the controller manager.
func TestAWarmSchedulerIsOneVariable(t *testing.T) {
	h := testHost(t)
	want := must.Get(h.Units())(t)
	for i, u := range want {
		if u.Name == Podmaster+config.KubeScheduler {
			want[i].Env = append(u.Env, "PODMASTER_WARM_SCHEDULER=true")
		}
	}
	h.config.Kubernetes.SchedulerStandby = config.StandbyWarm
	if got, err := h.Units(); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%v\n got %+v\nwant %+v", err, got, want)
	}
}

// With more masters, a holder that waited for its own balancer would keep the others from working.
func TestOnlyTheOnlyMasterWaitsForItsAPIServer(t *testing.T) {
	h := testHost(t)
	for masters, want := range map[int]int{1: 2, 3: 0} {
		h.config.Masters = slices.Repeat([]config.Master{h.self}, masters)
		all, err := h.Units()
		if got := strings.Count(fmt.Sprint(all), "PODMASTER_NEEDS_URL=http://"); err != nil || got != want {
			t.Errorf("%d masters: %d singletons wait, want %d; %v", masters, got, want, err)
		}
	}
}
