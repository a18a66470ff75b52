package plan

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/ops/finding"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/must"
)

var now = time.Date(2026, 12, 18, 12, 0, 0, 0, time.UTC)

// readyFacts returns the facts of a cluster of three masters that can be upgraded to version.
func readyFacts(version string) Facts {
	f := Facts{
		Cluster: config.Default(), Time: now,
		Report: &status.Report{
			Verdict: status.Healthy, Etcd: status.Etcd{Leader: "m1"},
			Singletons: []status.Singleton{{Name: "kube-scheduler", Holder: "m2"}, {Name: "kube-controller-manager", Holder: "m1"}},
			Reasons:    []status.Reason{{Level: status.Warning, Object: "backup", Text: "nobody has taken the recovery key"}},
			Backups:    &status.Backups{Made: now.Add(-time.Hour), TestRestore: &status.TestRestore{At: now}},
		},
		Nodes: []Node{{Name: "n1", Kubelet: "v1.34.3"}, {Name: "n2", Kubelet: "v1.34.1"}},
	}
	f.Cluster.Name = "prod"
	f.Programs.Path = "/srv/new"
	for _, p := range []string{"kube-apiserver", "kube-scheduler", "kube-controller-manager", "kubectl"} {
		f.Programs.Programs = append(f.Programs.Programs, binaries.Binary{Name: p, Version: version})
	}
	for _, m := range []string{"m1", "m2", "m3"} {
		f.Report.Masters = append(f.Report.Masters, status.Master{Name: m})
		f.Servers = append(f.Servers, Server{Master: m, Version: "v1.35.4", Deprecated: []Deprecated{{"a.example", "v1beta1", "things", "1.38"}}})
	}
	return f
}

// A spare gets the new binaries. It has no API server whose silence would be a problem, and is not
// the canary.
func TestASpareTakesPart(t *testing.T) {
	f := readyFacts("v1.36.3")
	f.Report.Masters = slices.Insert(f.Report.Masters, 0, status.Master{Name: "m4", OwnEtcd: &status.OwnEtcd{Spare: &status.Spare{}}})
	f.Servers = append(f.Servers, Server{Master: "m4", Err: errors.New("connection refused")})
	if found := New(f, nil).Findings; found.Count(Error) > 0 {
		t.Errorf("found %+v", found)
	}
	if got := Order(f.Report); !slices.Equal(got, []string{"m3", "m2", "m1", "m4"}) {
		t.Errorf("the turns are %v", got)
	}
}

func TestWhatSpeaksAgainstIt(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*Facts)
		want   string // level, check and a part of the problem; empty: nothing
		fix    string
	}{
		{"nothing", func(*Facts) {}, "", ""},
		{"a program is missing", func(f *Facts) { f.Programs.Programs, f.Programs.Missing = f.Programs.Programs[:3], []string{"kubectl"} }, "error Programs: /srv/new has no kubectl", "--from"},
		{"for another machine", func(f *Facts) {
			f.Programs.Programs[0] = binaries.Binary{Name: "kube-apiserver", Problem: "exec format error"}
		}, "error Programs: kube-apiserver in /srv/new does not run: exec format error", ""},
		{"of several versions", func(f *Facts) { f.Programs.Programs[1].Version = "v1.35.4" }, "error Programs: the binaries in /srv/new are of several versions", ""},
		{"two minor releases", func(f *Facts) { *f = readyFacts("v1.37.0") }, "error Version: m1 runs Kubernetes v1.35.4, and the new one is v1.37.0", "first take the cluster to v1.36"},
		{"two from one that lags behind", func(f *Facts) { f.Servers[2].Version = "v1.34.3" }, "error Version: m3 runs Kubernetes v1.34.3", "v1.35"},
		{"an older one", func(f *Facts) { *f = readyFacts("v1.34.3") }, "warning Version: v1.34.3 is older than v1.35.4", "hactl backup save"},
		{"an API server is silent", func(f *Facts) { f.Servers[1] = Server{Master: "m2", Err: errors.New("connection refused")} }, "error APIServers: could not get the version of the API server of m2", "hactl status"},
		{"a lost master", func(f *Facts) {
			f.Servers[2].AgentErr = errors.New("no route to host")
			f.Report.Reasons = []status.Reason{{Level: status.Warning, Code: status.CodeMasterUnreachable, Object: "m3"}}
			f.Report.Etcd.Members = []status.Member{{Name: "m3"}}
		}, "error Agents: m3 cannot take part, because its agent is unreachable: no route to host", "if m3 is permanently lost: hactl etcd member remove m3, then"},
		{"an agent of before", func(f *Facts) { f.Servers[2].AgentErr = errors.New("404") }, "error Agents: the agent of m3 would not take part: 404", "hactl bootstrap"},
		{"an old kubelet", func(f *Facts) { f.Nodes[1].Kubelet = "v1.32.9" }, "error Kubelets: more than 3 minor releases older than the new API servers: kubelet of n2 (v1.32.9)", "v1.33"},
		{"a new kubelet", func(f *Facts) { f.Nodes[0].Kubelet = "v1.37.0" }, "error Kubelets: newer than the new API servers, which Kubernetes does not support: kubelet of n1", ""},
		{"no nodes told", func(f *Facts) { f.NodesErr = errors.New("forbidden") }, "error Kubelets: could not list the nodes: forbidden", ""},
		{"an API that is gone", func(f *Facts) {
			f.Servers[1].Deprecated = append(f.Servers[1].Deprecated, Deprecated{"", "v1beta1", "gadgets", "1.36"}, Deprecated{"b.example", "v1", "old", ""})
		}, "error DeprecatedAPIs: clients use APIs that v1.36.1 removes: v1beta1 gadgets (until 1.36)", "audit.log"},
		{"a flag that is gone", func(f *Facts) { f.Refusals = []kube.Refusal{{Program: "kube-scheduler", Why: "unknown flag: --x"}} }, "error Flags: the new kube-scheduler does not start with this configuration: unknown flag: --x", "singletons"},
		{"nobody asked about flags", func(f *Facts) { f.RefusalsErr = errors.New("too slow") }, "warning Flags: the new binaries could not be asked", ""},
		{"a webhook without pods", func(f *Facts) { f.Webhooks = []Webhook{{"check.example", "checks", "default/check"}} }, "warning Webhooks: webhook check.example rejects every request", "delete checks"},
		{"not healthy", func(f *Facts) {
			f.Report.Reasons = append(f.Report.Reasons, status.Reason{Level: status.LevelDegraded, Object: "m3", Text: "it does not answer", Hint: "switch it on"})
		}, "error Cluster: m3: it does not answer", "switch it on"},
		{"only an add-on is not", func(f *Facts) {
			f.Report.Reasons = append(f.Report.Reasons, status.Reason{Level: status.LevelDegraded, Code: status.CodeAddonFailed})
		}, "", ""},
		{"no backup", func(f *Facts) { f.Report.Backups.Made = time.Time{} }, "error Backup: there is no backup", "hactl backup save"},
		{"nobody tells of backups", func(f *Facts) { f.Report.Backups = nil }, "error Backup: no backup is known: etcd does not answer", "hactl status"},
		{"an old backup", func(f *Facts) { f.Report.Backups.Made = now.Add(-30 * time.Hour) }, "error Backup: the newest backup is 30 hours old", ""},
		{"a backup that is not proven", func(f *Facts) { f.Report.Backups.TestRestore.Error = "no room" }, "warning Backup: no backup was restored as a test", "hactl backup verify --restore"},
	} {
		f := readyFacts("v1.36.1")
		c.change(&f)
		p := New(f, nil)
		var got, fixes []string
		for _, x := range p.Findings {
			got, fixes = append(got, x.Level+" "+x.Check+": "+x.Problem), append(fixes, x.Fix)
		}
		if c.want == "" && len(got) > 0 || c.want != "" && (len(got) != 1 || !strings.HasPrefix(got[0], c.want) || !strings.Contains(fixes[0], c.fix)) {
			t.Errorf("%s:\n%q %q, want\n%q %q", c.name, got, fixes, c.want, c.fix)
		}
		if refused := strings.HasPrefix(c.want, Error); p.Ready == refused || (exitcode.Of(p.Err()) == exitcode.Unhealthy) != refused {
			t.Errorf("%s: ready is %v, %v", c.name, p.Ready, p.Err())
		}
	}
}

func TestWhoInsists(t *testing.T) {
	f := readyFacts("v1.36.1")
	f.Report.Backups = nil
	if p := New(f, []string{"backup"}); !p.Ready || !p.Findings[0].Ignored || p.Findings[0].Level != Warning {
		t.Errorf("%+v", p)
	}
	if err := CheckIgnore([]string{"All", "Backup"}); err != nil {
		t.Error(err)
	}
	if err := CheckIgnore([]string{"Bakup"}); err == nil || !strings.Contains(err.Error(), "Backup") {
		t.Errorf("a wrong name: %v", err)
	}
	// The check of the version cannot be ignored if a minor release would be skipped.
	if p := New(readyFacts("v1.37.0"), []string{finding.All}); p.Record != nil || len(p.Steps) > 0 || p.Ready ||
		exitcode.Of(p.Err()) != exitcode.Unhealthy || strings.Contains(exitcode.HintOf(p.Err()), "insist") {
		t.Errorf("%+v", p)
	}
}

// The canary is the least important master, and etcd's leader is the last one. A master that
// already runs the new version is left out.
func TestStepsOfAPlan(t *testing.T) {
	f := readyFacts("v1.36.1")
	f.Servers[1].Version = "v1.36.1"
	var got []string
	for _, s := range New(f, nil).Steps {
		got = append(got, s.Master+" "+string(s.Part))
	}
	want := []string{
		"m3 programs", "m2 programs", "m1 programs", "m3 kube-apiserver", "m1 kube-apiserver", "m3 controllers", "m2 controllers", "m1 controllers",
	}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want\n%q", got, want)
	}
}

func TestTable(t *testing.T) {
	f := readyFacts("v1.36.1")
	f.Report.Backups.Made = now.Add(-30 * time.Hour)
	f.Webhooks = []Webhook{{"check.example\x1b[2J", "checks", "default/check"}}
	var b bytes.Buffer
	must.Do(t, New(f, []string{"Backup"}).Table(&b))
	want := `prod: Kubernetes v1.35.4 to v1.36.1

warning  Webhooks  webhook check.example [2J rejects every request: no pod of its service default/check is ready
                   try: fix its pods, or delete checks
warning  Backup    the newest backup is 30 hours old (an error, ignored)
                   try: hactl backup save

passed   Programs, Version, Emulation, APIServers, Agents, Kubelets, Runtimes, DeprecatedAPIs, Flags, Cluster

In this order, about 2m30s in all:
  1  m3 gets the binaries of v1.36.1, and checks that they accept its flags
  2  m2 gets the binaries of v1.36.1, and checks that they accept its flags
  3  m1 gets the binaries of v1.36.1, and checks that they accept its flags
  4  m3 restarts kube-apiserver
  5  m2 restarts kube-apiserver
  6  m1 restarts kube-apiserver
  7  m3 restarts kube-controller-manager and kube-scheduler
  8  m2 restarts kube-controller-manager and kube-scheduler
  9  m1 restarts kube-controller-manager and kube-scheduler

This takes one step, without a safe rollback. --steps 2 keeps one, until hactl upgrade finalize.
`
	if b.String() != want {
		t.Errorf("got\n%s\nwant\n%s", b.String(), want)
	}
	b.Reset()
	if err := New(Facts{Cluster: f.Cluster, Report: f.Report, Programs: binaries.Directory{Path: "/x"}}, nil).Table(&b); err != nil || !strings.Contains(b.String(), "(not known) to (not known)") {
		t.Errorf("with nothing known: %v\n%s", err, b.String())
	}
}

func TestTheNextRelease(t *testing.T) {
	const untested, unsupported = "and not with v1.38", "does not support the container runtime of n2 (containerd://1.7.24)"
	for _, c := range []struct {
		from, to, runtime string
		ignore, want      []string
		ready             bool
	}{
		{"v1.37.3", "v1.38.0", "containerd://1.7.24", nil, []string{untested, unsupported}, false},
		{"v1.37.3", "v1.38.0", "containerd://1.7.24", []string{"runtimes"}, []string{untested, unsupported}, true},
		{"v1.37.3", "v1.38.0", "containerd://2.1.4", nil, []string{untested}, true},
		{"v1.36.3", "v1.37.3", "containerd://1.7.24", nil, nil, true},
		{"v1.38.0", "v1.38.1", "containerd://1.7.24", nil, nil, true},
	} {
		f := readyFacts(c.to)
		f.Nodes = []Node{{"n1", c.from, "containerd://2.1.4"}, {"n2", c.from, c.runtime}}
		for i := range f.Servers {
			f.Servers[i].Version, f.Servers[i].Deprecated = c.from, nil
		}
		p := New(f, c.ignore)
		if p.Ready != c.ready || len(p.Findings) != len(c.want) {
			t.Errorf("%+v: ready is %v:\n%s", c, p.Ready, p.Findings)
		}
		for _, want := range c.want {
			if !strings.Contains(p.Findings.String(), want) {
				t.Errorf("%+v: no %q in\n%s", c, want, p.Findings)
			}
		}
	}
}
