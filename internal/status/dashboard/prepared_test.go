//go:build browser

package dashboard

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/status/trend"
)

// prepared is a cluster for readers who have never seen the page.
type prepared struct {
	name, broken string // what a reader should say is broken
	report       *status.Report
	events       []event.Event
	nodes        []status.KubeNode
	age          time.Duration // 0: more than a day
}

// silent are the masters whose agents do not respond.
func (p prepared) silent() (names []string) {
	for _, m := range p.report.Masters {
		if !m.Agent.Reachable {
			names = append(names, m.Name)
		}
	}
	return names
}

// trends are the figures of the last day. m2 was not running for a while three hours ago, and
// silent masters have sent none since some time ago.
func (p prepared) trends() map[string][]trend.Sample {
	all := map[string][]trend.Sample{}
	now, silent := p.report.Time, p.silent()
	for i, m := range p.report.Masters {
		for age := cmp.Or(p.age, 24*time.Hour); age > 0; age -= trend.Every {
			if m.Name == "m2" && age < 3*time.Hour && age > 160*time.Minute || slices.Contains(silent, m.Name) && age < time.Minute {
				continue
			}
			wave := 1 + math.Sin(age.Minutes()/37+float64(i))/3
			s := trend.Sample{
				Time: now.Add(-age), Size: p.report.Etcd.Members[i].DBSize - int64(age.Minutes()*8000),
				Sync: 0.0012 * wave, Commit: 0.003 * wave, Backends: map[string]trend.Backend{},
			}
			if age.Round(time.Minute) == 100*time.Minute {
				s.Sync = 0.04
			}
			for k, o := range p.report.Masters {
				if !slices.Contains(silent, o.Name) || age > time.Minute {
					s.Backends[o.Name] = trend.Backend{Connections: int64(14 * wave * float64(k+2)), Probe: 0.004 / wave}
				}
			}
			all[m.Name] = append(all[m.Name], s)
		}
	}
	return all
}

// happened is an event, with its age.
type happened struct {
	ago                                          time.Duration
	master, source, unit, action, reason, detail string
	result                                       string
}

func preparedStates(t testing.TB) []prepared {
	t.Helper()
	state := func(name, broken, from string, change func(r *status.Report), more ...happened) prepared {
		r := report(t, from)
		if change != nil {
			change(r)
			status.Judge(r)
		}
		if r.Backups == nil {
			r.Backups = &status.Backups{Every: status.Seconds(6 * 3600), Made: r.Time.Add(-5 * time.Hour), KeyKept: true}
		}
		events := lastNight(r)
		for _, h := range more {
			if h.result == "" {
				h.result = "ok"
			}
			events = append(events, event.Event{
				Time: r.Time.Add(-h.ago), Master: h.master, Source: h.source, Unit: h.unit, Action: h.action, Reason: h.reason, Detail: h.detail, Result: h.result,
			})
		}
		event.Sort(events)
		return prepared{name: name, broken: broken, report: r, events: events}
	}
	return []prepared{
		state("healthy", "nothing; three hours ago m2 rebooted and m1 took over etcd, ten minutes ago the API server of m1 hung and was restarted", "healthy", func(r *status.Report) {
			r.Masters[0].OwnEtcd = &status.OwnEtcd{Data: status.DataIntact, FullIn: status.In(190 * 24 * time.Hour)}
		}),
		state("apiserver-hangs", "the API server of m3 hangs; clients are served by m1 and m2", "healthy", func(r *status.Report) {
			r.Masters[2].Watchdog.Targets[0] = status.WatchTarget{Name: "kube-apiserver", State: "hold", Held: true, Cause: "budget spent", Detail: "5 restarts within 10m0s"}
			r.APIServers[2] = status.APIServer{Master: "m3", Address: "10.245.1.13:6444", Ready: status.No, Live: status.No, Why: "no answer within 1s"}
			for i := range r.Balancers {
				k := &r.Balancers[i].Backends[2]
				k.State, k.Why, k.Connections = "ejected", "no answer within 1s", 0
			}
		}, append(hangs(9*time.Minute, 8*time.Minute, 6*time.Minute, 4*time.Minute, 2*time.Minute),
			happened{75 * time.Second, "m1", "balancer", "backend:m3", "eject", "no answer within 1s", "", ""},
			happened{70 * time.Second, "m3", "watchdog", "kube-apiserver", "hold", "budget spent", "5 restarts within 10m0s", ""})...),
		state("master-lost", "the machine m2 is off or cut off; the others go on, and none more may be lost", "master-lost", silent,
			happened{12 * time.Second, "m1", "balancer", "backend:m2", "eject", "no answer within 1s", "", ""},
			happened{4 * time.Second, "m1", "supervisor", "podmaster@kube-controller-manager", "holds", "elected", "token 4001", ""}),
		state("no-quorum", "two of three masters do not respond, so that etcd has no majority and nothing is served", "no-quorum", func(r *status.Report) {
			silent(r)
			r.Masters[0].OwnEtcd = &status.OwnEtcd{Data: status.DataIntact, AloneSince: r.Time.Add(-40 * time.Second)}
		}, happened{42 * time.Second, "m1", "balancer", "backend:m2", "eject", "no answer within 1s", "", ""},
			happened{42 * time.Second, "m1", "balancer", "backend:m3", "eject", "no answer within 1s", "", ""},
			happened{40 * time.Second, "m1", "supervisor", "hactl-etcd", "yields", "no leader, 3 members, term 8", "term 7", ""}),
		state("etcd-full", "etcd's database is full: nothing can be written until something is deleted", "healthy", func(r *status.Report) {
			for i := range r.Etcd.Members {
				m := &r.Etcd.Members[i]
				m.DBSize, m.DBInUse = r.Etcd.Quota, r.Etcd.Quota-100<<20
			}
			r.Etcd.Members[0].Alarms = []string{"NOSPACE"}
			r.Masters[0].Watchdog.Notices = []status.WatchNotice{{
				Name: "etcd", Code: status.CodeEtcdUsage, Text: "etcd is full, and its database has mostly configmaps (7.6 GiB in 31000 keys)", Since: r.Time.Add(-12 * time.Minute),
			}}
		}, happened{12 * time.Minute, "m1", "upkeep", "hactl-etcd", "compact", "etcd is out of space", "", ""}),
		state("certificate", "a certificate of m3 ends in five days and was not renewed", "healthy", func(r *status.Report) {
			r.Masters[2].Certificates[1].NotAfter = r.Time.Add(5*24*time.Hour + time.Hour)
			r.Masters[2].Watchdog.Notices = []status.WatchNotice{{
				Name: "certificates", Code: status.CodeCertificateOverdue, Since: r.Time.Add(-40 * 24 * time.Hour),
				Text: "certificates that are due cannot be issued: the set of CA files in /etc/kubernetes/pki is incomplete: etcd/ca.key is missing, but etcd/ca.crt is there; the other masters and clients would not trust new ones",
			}}
		}),
		state("no-scheduler", "the scheduler runs nowhere: new pods stay Pending; it exits at every start", "healthy", func(r *status.Report) {
			r.Singletons[0].Holder, r.Singletons[0].Waiting, r.Singletons[0].Token = "", []string{}, 0
			for i := range r.Masters {
				p := &r.Masters[i].Processes[3]
				p.Active, p.LastExit, p.Restarts = "activating", "exit status 1", 9
			}
		}, happened{5 * time.Minute, "m1", "supervisor", "podmaster@kube-scheduler", "ended", "exit status 1", "pid 812", ""},
			happened{20 * time.Second, "m2", "supervisor", "podmaster@kube-scheduler", "ended", "exit status 1", "pid 914", ""},
			happened{10 * time.Second, "m3", "supervisor", "podmaster@kube-scheduler", "ended", "exit status 1", "pid 733", ""}),
		state("backups", "the cluster serves; backups do not reach S3 and cannot be restored, and nobody has the key", "backups", nil,
			happened{5 * time.Hour, "m1", "backup", "backup", "rehearse", "due", "", "the backup is damaged"},
			happened{25 * time.Minute, "m1", "backup", "backup", "save", "due", "", "not stored everywhere: s3://backups/prod: no bucket"}),
		state("firewall", "m1 and m2 cannot reach etcd's port 2380 on m3: a firewall there", "healthy", func(r *status.Report) {
			for i := range 2 {
				r.Masters[i].Blocked = []status.Blocked{{Master: "m3", Address: "10.245.1.13:2380", Why: "no answer"}}
			}
			m := &r.Etcd.Members[2]
			m.Leader, m.Role = "", status.RoleVoter
			r.Masters[2].OwnEtcd = &status.OwnEtcd{Data: status.DataIntact, AloneSince: r.Time.Add(-8 * time.Minute)}
		}),
		busy(t),
		young(t),
	}
}

// silent makes the lost masters send nothing at all, like machines that are off.
func silent(r *status.Report) {
	const why = "no answer within 1s"
	for i := range r.Masters {
		if r.Masters[i].Agent.Reachable {
			continue
		}
		r.Masters[i].Agent.Error, r.Etcd.Members[i].Error, r.APIServers[i].Why, r.Balancers[i].Why = why, why, why, why
	}
}

// hangs returns restarts of m3's API server, with these ages.
func hangs(ago ...time.Duration) (all []happened) {
	for i, t := range ago {
		pid := fmt.Sprintf("pid %d", 900+i)
		all = append(all,
			happened{t, "m3", "watchdog", "kube-apiserver", "restart", "no answer", "3 of 3", ""},
			happened{t - time.Second, "m3", "supervisor", "kube-apiserver", "ended", "signal: killed", pid, ""},
			happened{t - 9*time.Second, "m3", "supervisor", "kube-apiserver", "active", "serves", pid, ""})
	}
	return all
}

// lastNight is like night, but with the scheduler on the master where the fixtures have it.
func lastNight(r *status.Report) []event.Event {
	events := night(r.Time)
	for i := range events {
		if events[i].Unit == "podmaster@kube-scheduler" {
			events[i].Master, events[i].Detail = "m1", "token 4000"
		}
	}
	return events
}

// busy is a cluster of five after a bad night: the API server of m4 keeps crashing, and m5's disk
// is nearly full.
func busy(t testing.TB) prepared {
	t.Helper()
	r := report(t, "healthy")
	for _, name := range []string{"m4", "m5"} {
		more := report(t, "healthy")
		address := "10.245.1.1" + name[1:]
		m, e, a, b := more.Masters[2], more.Etcd.Members[2], more.APIServers[2], more.Balancers[2]
		m.Name, m.Address, e.Name, a.Master, a.Address, b.Name = name, address, name, name, address+":6444", name
		for i := range r.Singletons {
			r.Singletons[i].Waiting = append(r.Singletons[i].Waiting, name)
		}
		r.Masters, r.Etcd.Members = append(r.Masters, m), append(r.Etcd.Members, e)
		r.APIServers, r.Balancers = append(r.APIServers, a), append(r.Balancers, b)
	}
	for i := range r.Masters {
		r.Masters[i].Peers, r.Balancers[i].Backends, r.Balancers[i].Connections = nil, nil, 0
		for k, o := range r.Masters {
			r.Balancers[i].Connections += 4 + 30*k
			r.Masters[i].Peers = append(r.Masters[i].Peers, status.Peer{Name: o.Name, Address: o.Address, State: "alive"})
			r.Balancers[i].Backends = append(r.Balancers[i].Backends, status.Backend{Name: o.Name, Address: o.Address + ":6444", State: status.BackendReady, Connections: 4 + 30*k})
		}
	}
	p := &r.Masters[3].Processes[1]
	p.Restarts, p.LastExit, p.Since = 12, "signal: killed", r.Time.Add(-70*time.Second)
	r.Masters[4].Watchdog.Notices = []status.WatchNotice{{Name: "disk:/var/lib/hactl", Code: status.CodeDiskLow, NoticeFacts: status.NoticeFacts{FreeMiB: 812, SizeMiB: 40960}, Text: "812 MiB of 40960 are free at /var/lib/hactl, less than 5 %", Since: r.Time.Add(-3 * time.Hour)}}
	status.Judge(r)
	events := lastNight(r)
	for i := range 12 {
		at := r.Time.Add(-time.Duration(i)*25*time.Minute - 90*time.Second)
		events = append(events,
			event.Event{Time: at, Master: "m4", Source: "supervisor", Unit: "kube-apiserver", Action: "ended", Reason: "signal: killed", Detail: fmt.Sprintf("pid %d", 4000-i)},
			event.Event{Time: at.Add(20 * time.Second), Master: "m4", Source: "supervisor", Unit: "kube-apiserver", Action: "active", Reason: "serves", Result: "ok"})
	}
	events = append(events,
		event.Event{Time: r.Time.Add(-3 * time.Hour), Master: "m5", Source: "watchdog", Unit: "disk:/var/lib/hactl", Action: "warn", Reason: "disk low", Detail: "1900 MiB of 40960 are free"},
		event.Event{Time: r.Time.Add(-100 * time.Minute), Master: "m1", Source: "command", By: "ada", Unit: "hactl", Action: "upgrade apply", Detail: "--kubernetes v1.36.3", Reason: "CVE", Result: "ok"},
		event.Event{Time: r.Time.Add(-200 * time.Minute), Master: "m2", Source: "certificates", Unit: "certificates", Action: "issue", Reason: "due", Detail: "apiserver.crt: expires in 29 days", Result: "ok"},
		event.Event{Time: r.Time.Add(-80 * time.Minute), Master: "m3", Source: "command", By: "ada", Unit: "hactl", Action: "lb drain", Detail: "m4", Result: "ok"})
	for i, m := range r.Masters {
		events = append(events, event.Event{
			Time: r.Time.Add(time.Duration(i*4-98) * time.Minute), Master: m.Name, Source: "upgrade", Unit: "kube-apiserver", Action: "upgrade",
			Reason: "its turn", Detail: "v1.36.2 to v1.36.3", Result: "ok", Took: 100,
		})
	}
	event.Sort(events)
	return prepared{name: "busy", broken: "it works; the API server of m4 is killed again and again (12 times), and the disk of m5 is nearly full", report: r, events: events, nodes: workers(500)}
}

// young is a cluster with nodes and a virtual IP, which was made eight minutes ago.
func young(t testing.TB) prepared {
	t.Helper()
	r := report(t, "healthy")
	withVIP(r)
	status.Judge(r)
	nodes := workers(4)
	nodes[1].Name, nodes[1].State, nodes[2].State = "ip-10-245-1-22.eu-central-1.compute.internal", "Ready,SchedulingDisabled", "NotReady"
	at := func(ago time.Duration, master, unit, action string) event.Event {
		return event.Event{Time: r.Time.Add(-ago * time.Second), Master: master, Source: "supervisor", Unit: unit, Action: action, Reason: "elected", Result: "ok"}
	}
	return prepared{
		name: "young", broken: "the node w3 is not ready, and another is cordoned; the virtual IP moved from m3 to m2 three minutes ago",
		report: r, nodes: nodes, age: 8 * time.Minute, events: []event.Event{
			at(480, "m1", "hactl-etcd", "leads"), at(460, "m1", "podmaster@kube-scheduler", "holds"), at(455, "m3", config.VIPUnit, "holds"),
			at(181, "m3", config.VIPUnit, "yields"), at(180, "m2", config.VIPUnit, "holds"),
		},
	}
}
