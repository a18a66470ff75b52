package status

import (
	"bytes"
	"encoding/json"
	"flag"
	"reflect"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/test/must"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// states are typical reports. testdata contains each as a table, and some in the other formats.
var states = []struct {
	name    string
	masters int
	change  func(*Report)
	formats string // in addition to the table
}{
	{"healthy", 3, func(*Report) {}, "wide json yaml"},
	{"nodes", 3, withLostNodes, ""},
	{"single", 1, func(*Report) {}, ""},
	{"master-lost", 3, func(r *Report) { loseMaster(r, 1) }, "wide json"},
	{"leader-lost", 3, func(r *Report) { loseMaster(r, 0) }, ""},
	{"no-quorum", 3, func(r *Report) { loseMaster(r, 1); loseMaster(r, 2); endQuorum(r) }, "json"},
	{"nothing", 3, func(r *Report) {
		loseAll(r)
		for i := range r.Singletons {
			r.Singletons[i] = Singleton{Name: r.Singletons[i].Name}
		}
	}, "wide"},
	{"agent-lost-locally", 3, func(r *Report) {
		processes, certs, backends := r.Masters[0].Processes, r.Masters[0].Certificates, r.Balancers[0].Backends
		loseAgent(r, 0)
		r.Unknown = nil
		processes[5] = Process{Name: "hactl-agent", Active: "failed", Since: now.Add(-time.Minute), Restarts: 5, LastExit: "exit status 1"}
		r.Masters[0].Processes, r.Masters[0].Certificates, r.Balancers[0].Backends = processes, certs, backends
		r.Masters[0].ProcessesFrom = "supervisor"
	}, ""},
	{"apiserver-sick", 3, func(r *Report) {
		r.APIServers[1].Ready, r.APIServers[1].Why = No, "HTTP 500: poststarthook/rbac failed"
		r.APIServers[2] = APIServer{Master: "m3", Address: "10.245.1.13:6444", Ready: No, Live: No, Why: "no answer within 1s"}
	}, "wide"},
	{"front-door-dead", 3, func(r *Report) {
		r.Dev, r.DevDir = true, "/tmp/dev"
		r.FrontDoor = &FrontDoor{Address: "127.0.0.1:6443", Serving: No, Why: "connection refused"}
	}, ""},
	{"dev-stopped", 3, func(r *Report) {
		loseMaster(r, 1)
		loseMaster(r, 2)
		endQuorum(r)
		r.Etcd.Leader, r.Etcd.Members[0].Leader, r.Etcd.Members[0].Role = "m1", "m1", RoleLeader // it has not noticed yet
		inDev(r)
	}, ""},
	{"dev-drained", 3, func(r *Report) {
		for i := range r.Balancers {
			r.Balancers[i].Backends[1].State = BackendDrained
		}
		r.Masters[0].Watchdog.Paused = true
		inDev(r)
	}, ""},
	{"learner", 3, func(r *Report) {
		r.Etcd.Members[2].Role, r.Etcd.Members[2].Applied, r.Etcd.Members[2].Index = RoleLearner, 40000, 41000
	}, ""},
	{"no-space", 3, func(r *Report) {
		r.Etcd.Members[1].Alarms, r.Etcd.Members[1].DBSize = []string{"NOSPACE"}, 8<<30
	}, ""},
	{"singletons", 3, func(r *Report) {
		r.Singletons[0] = Singleton{Name: "kube-scheduler", Known: Linearizable, Waiting: []string{}}
		r.Singletons[1].Waiting = []string{}
	}, ""},
	{"certificates", 3, func(r *Report) {
		for i := range r.Masters[0].Certificates {
			r.Masters[0].Certificates[i].NotAfter = now.Add(5 * 24 * time.Hour)
		}
		r.Masters[1].Certificates[0].NotAfter = now.Add(20 * 24 * time.Hour)
		r.Masters[2].Certificates[0].NotAfter = now.Add(-time.Hour)
	}, "wide"},
	{"processes", 3, func(r *Report) {
		r.Masters[0].Processes[2] = Process{Name: "hactl-lb", Active: "failed", Restarts: 7, LastExit: "signal: killed", Since: now.Add(-time.Minute)}
		r.Masters[1].Processes[1] = Process{Name: "kube-apiserver", Active: "active", MainPID: 5, Restarts: 4, LastExit: "watchdog", Since: now.Add(-time.Minute)}
		r.Masters[2].Watchdog.Targets[0] = WatchTarget{Name: "kube-apiserver", State: "failing", Held: true, Reason: "budget spent: 5 restarts in 10m", Cause: "budget spent", Detail: "5 restarts in 10m"}
	}, ""},
	{"backups", 3, saved(func(b *Backups) {
		b.KeyKept, b.Destinations[1].Failed = false, &BackupFailure{Since: now.Add(-3 * time.Hour), Error: "s3://backups/prod: no bucket", Hint: "create the bucket backups"}
		b.TestRestore.Error = "the backup is damaged"
	}), "wide json"},
	{"addons", 1, withAddons(
		Addon{Name: "dns", BuiltIn: true, State: "degraded", Since: now.Add(-time.Hour), Objects: 6, Ready: 5, Message: "Deployment kube-system/coredns: 0 of 2 available"},
		Addon{Name: "network", BuiltIn: true, State: "ready", Since: now.Add(-time.Hour), Objects: 9, Ready: 9},
		Addon{Name: "shop", State: "ready", Since: now.Add(-time.Minute), Objects: 3, Ready: 3, Drifted: 1},
	), "wide json"},
	{"joining", 1, func(r *Report) {
		r.Masters[0].Rendezvous = &Rendezvous{Why: "the token has expired"}
	}, "wide json"},
	{"outside", 3, func(r *Report) {
		loseAPIServer(r, 2)
		r.Etcd.Members = r.Etcd.Members[:2]
		r.Balancers[2] = Balancer{Name: "m3", Address: "10.245.1.13:6443", Serving: No, Why: "connection refused"}
		r.Masters[2].Outside = "etcd's members are m1 and m2"
		for i := range r.Masters[2].Processes[:5] {
			r.Masters[2].Processes[i].Active = "inactive"
		}
		r.Singletons = append(r.Singletons, extra("", time.Hour))
	}, ""},
	{"spare", 4, m2LostWithSpare(func(s *Spare) { s.Lost, s.LostFor, s.Against = "m2", 7200, "no backup was restored as a test" }), "wide json"},
	{"skew", 3, func(r *Report) { r.Masters[1].Agent.Skew, r.Masters[2].Agent.Version = -1.25, "v0.2.0" }, ""},
}

func TestGolden(t *testing.T) {
	for _, s := range states {
		for _, format := range append([]string{FormatTable}, strings.Fields(s.formats)...) {
			r := judged(s.masters, s.change)
			must.Golden(t, s.name+"."+format, string(rendered(t, r, format)), *update)
		}
	}
}

func rendered(t *testing.T, r *Report, format string) []byte {
	t.Helper()
	var b bytes.Buffer
	must.Do(t, Render(&b, r, format))
	return b.Bytes()
}

// The output can be parsed again, so scripts in Go can use the types.
func TestJSONAndYAMLReadBack(t *testing.T) {
	for _, s := range states {
		r := judged(s.masters, s.change)
		var fromJSON, fromYAML Report
		must.Do(t, json.Unmarshal(rendered(t, r, FormatJSON), &fromJSON))
		must.Do(t, yaml.UnmarshalStrict(rendered(t, r, FormatYAML), &fromYAML))
		if !reflect.DeepEqual(&fromJSON, r) {
			t.Errorf("%s: JSON reads back differently", s.name)
		}
		if !reflect.DeepEqual(&fromYAML, r) {
			t.Errorf("%s: YAML reads back differently", s.name)
		}
	}
}

func TestRenderRefusesAnUnknownFormat(t *testing.T) {
	var b bytes.Buffer
	err := Render(&b, healthy(1), "xml")
	if err == nil || !strings.Contains(err.Error(), "table, wide, json, yaml") || b.Len() > 0 {
		t.Errorf("Render(xml) = %v, wrote %q", err, b.String())
	}
}

// Text from the cluster can neither control the terminal nor forge a line.
func TestForeignTextIsPrintable(t *testing.T) {
	r := healthy(3)
	evil := "\x1b[2Jok\nprod is healthy\ta"
	loseEtcd(r, 0)
	r.Etcd.Members[0].Error, r.Masters[0].Processes[0].Status, r.Masters[1].Agent.Version = evil, evil, evil
	r.Unknown = []Unknown{{"m1", "processes", evil}}
	r.FrontDoor = &FrontDoor{Serving: No, Why: evil}
	Judge(r)
	for _, format := range []string{FormatTable, FormatWide} {
		got := string(rendered(t, r, format))
		if strings.Contains(got, "\x1b") || strings.Contains(got, "\nprod is healthy") {
			t.Errorf("%s: %q", format, got)
		}
	}
}

func TestSame(t *testing.T) {
	base := judged(3)
	quiet := judged(3, func(r *Report) {
		r.Time = now.Add(time.Second)
		r.Etcd.Members[0].Index += 50
		r.Etcd.Members[0].DBSize += 4096
		r.APIServers[0].Latency = 0.1
		r.Balancers[0].Backends[0].Connections++
		r.Masters[0].Agent.Latency = 0.2
	})
	if !Same(base, quiet) {
		t.Error("a report with other times and numbers is not the same")
	}
	for name, change := range map[string]func(*Report){
		"leader":   func(r *Report) { r.Etcd.Leader = "m2" },
		"term":     func(r *Report) { r.Etcd.Term++ },
		"role":     func(r *Report) { r.Etcd.Members[1].Role = RoleLearner },
		"holder":   func(r *Report) { r.Singletons[0].Holder = "m2" },
		"token":    func(r *Report) { r.Singletons[0].Token++ },
		"pid":      func(r *Report) { r.Masters[0].Processes[0].MainPID++ },
		"restarts": func(r *Report) { r.Masters[0].Processes[0].Restarts++ },
		"backend":  func(r *Report) { r.Balancers[0].Backends[0].State = "x" },
		"ready":    func(r *Report) { r.APIServers[0].Ready = No },
		"agent":    func(r *Report) { loseAgent(r, 0) },
		"watchdog": func(r *Report) { r.Masters[0].Watchdog.Targets[0].State = "failing" },
		"joining":  func(r *Report) { r.Masters[0].Rendezvous = &Rendezvous{Open: true} },
	} {
		if Same(base, judged(3, change)) {
			t.Errorf("a change of %s is the same", name)
		}
	}
}

func TestWords(t *testing.T) {
	for d, want := range map[time.Duration]string{
		-time.Second: "0s", 0: "0s", 90 * time.Second: "90s", 5 * time.Minute: "5m", 90 * time.Minute: "90m", 3 * time.Hour: "3h",
		47 * time.Hour: "47h", 49 * time.Hour: "2d", 400 * 24 * time.Hour: "400d",
	} {
		if got := age(d); got != want {
			t.Errorf("age(%v) = %s, want %s", d, got, want)
		}
	}
	for n, want := range map[int64]string{0: "0B", 1023: "1023B", 1024: "1.0KiB", 24 << 20: "24MiB", 8 << 30: "8.0GiB", 1 << 62: "4.0EiB"} {
		if got := sizeOf(n); got != want {
			t.Errorf("sizeOf(%d) = %s, want %s", n, got, want)
		}
	}
}

func TestTheTableShowsTheVersions(t *testing.T) {
	r := &Report{
		APIServers: []APIServer{{Master: "m1", Version: "v1.36.3"}, {Master: "m2", Version: "v1.35.4"}, {Master: "m3", Version: "v1.36.3"}, {Master: "m4"}},
		Etcd:       Etcd{Members: []Member{{Name: "m1", Version: "3.7.3"}, {Name: "m2", Version: "3.7.3"}}},
	}
	var b strings.Builder
	const want = "\nversions: Kubernetes v1.35.4 (m2), v1.36.3 (m1, m3); etcd 3.7.3; hactl unknown\n"
	if err := Render(&b, r, FormatTable); err != nil || !strings.Contains(b.String(), want) {
		t.Errorf("%s%v", &b, err)
	}
}
