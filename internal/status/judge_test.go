package status

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// rules: a change to a healthy cluster, the resulting verdict, and exactly the reasons that it
// must have, as "code object".
var rules = []struct {
	name    string
	masters int
	change  func(*Report)
	verdict Verdict
	want    []string
}{
	{"all well", 3, func(*Report) {}, Healthy, nil},
	{"one master, as configured", 1, func(*Report) {}, Healthy, nil},
	{"five masters", 5, func(*Report) {}, Healthy, nil},
	{"nodes wait for the cloud controller", 3, func(r *Report) {
		r.Workloads.Cloud = []Workload{{Name: "uninitialized", Text: "they wait"}}
	}, Healthy, []string{"cloud-controller nodes:uninitialized"}},
	{"a workload waits", 3, func(r *Report) {
		r.Workloads = Workloads{Waiting: []Workload{{Name: "Pod a/b", Text: "it waits"}}, Incomplete: "too slow"}
	}, Healthy, []string{"workload-waits workload:Pod a/b", "workload-waits workloads"}},

	{"a master in maintenance", 3, inMaintenance(ReadyToGo), Degraded, []string{"maintenance m3"}},
	{"one that should be back", 3, inMaintenance(Ending), Degraded, []string{"apiserver-not-ready m3/kube-apiserver", "process-not-active m3/kube-apiserver", "maintenance m3"}},
	{"a worker in maintenance", 3, func(r *Report) { r.Maintenance = []Maintenance{{Machine: "w1", Role: AsWorker, State: ReadyToGo}} }, Healthy, []string{"maintenance w1"}},

	{"an abandoned restore", 3, func(r *Report) { r.Masters[1].Restore = &Restore{Stage: "restoring", CanUndo: true} }, Degraded, []string{"restore-unfinished m2"}},
	{"an interrupted undo", 3, func(r *Report) { r.Masters[1].Restore = &Restore{Stage: "undoing"} }, Degraded, []string{"restore-unfinished m2"}},
	{"undone, and started by hand", 3, func(r *Report) { r.Masters[1].Restore = &Restore{Stage: "undone"} }, Degraded, []string{"restore-unfinished m2"}},

	{"one of three members lost", 3, func(r *Report) { loseEtcd(r, 1) }, Degraded, []string{"etcd-unreachable etcd/m2", "etcd-no-spare etcd"}},
	{"one of five members lost", 5, func(r *Report) { loseEtcd(r, 1) }, Degraded, []string{"etcd-unreachable etcd/m2"}},
	{"a member without its data", 3, func(r *Report) { loseEtcd(r, 1); r.Masters[1].OwnEtcd = &OwnEtcd{Data: DataLost} }, Degraded,
		[]string{"etcd-data-lost etcd/m2", "etcd-unreachable etcd/m2", "etcd-no-spare etcd"}},
	{"the same, being replaced", 3, func(r *Report) {
		loseEtcd(r, 1)
		r.Masters[1].OwnEtcd = &OwnEtcd{Data: DataLost, Rejoins: "recovered on m3"}
	}, Degraded, []string{"etcd-member-anew m2", "etcd-unreachable etcd/m2", "etcd-no-spare etcd"}},
	{"quorum lost", 3, func(r *Report) { loseEtcd(r, 1); loseEtcd(r, 2); r.Etcd.Quorum = No }, Down,
		[]string{"etcd-no-quorum etcd", "etcd-unreachable etcd/m2", "etcd-unreachable etcd/m3"}},
	{"quorum not asked", 3, func(r *Report) { r.Etcd.Quorum, r.Etcd.Why = Unclear, "no client certificate" }, Degraded, []string{"etcd-unknown etcd"}},
	{"quorum never set", 3, func(r *Report) { r.Etcd.Quorum = "" }, Degraded, []string{"etcd-unknown etcd"}},
	{"no space", 3, func(r *Report) { r.Etcd.Members[1].Alarms = []string{"NOSPACE"} }, Down, []string{"etcd-alarm etcd"}},
	{"corrupt", 3, func(r *Report) { r.Etcd.Members[1].Alarms = []string{"CORRUPT"} }, Down, []string{"etcd-alarm etcd"}},
	{"no space, says a former member", 3, func(r *Report) { r.Etcd.Alarms = []string{"NOSPACE"} }, Down, []string{"etcd-alarm etcd"}},
	{"corrupt, and nobody is named", 3, func(r *Report) { r.Etcd.Alarms = []string{"CORRUPT"} }, Down, []string{"etcd-alarm etcd"}},
	{"an alarm of the future", 3, func(r *Report) { r.Etcd.Members[1].Alarms = []string{"HOT"} }, Degraded, []string{"etcd-alarm etcd"}},
	{"member cut off", 3, func(r *Report) { r.Etcd.Members[2].Leader = "" }, Degraded, []string{"etcd-no-leader etcd/m3"}},
	{"a stale cache", 3, func(r *Report) { r.Masters[0].Cache = &Cache{Stale: "ahead"} }, Degraded, []string{"apiserver-stale m1/kube-apiserver"}},
	{"a revision that has gone back", 3, func(r *Report) { r.Masters[2].OwnEtcd = &OwnEtcd{Data: DataIntact, Rewound: true} }, Degraded, []string{"etcd-rewound m3"}},
	{"writes that the others lack", 3, func(r *Report) { r.Masters[2].OwnEtcd = &OwnEtcd{Data: DataIntact, Diverged: "missing on m1"} }, Degraded, []string{"etcd-diverged m3"}},
	{"two clusters", 3, func(r *Report) {
		r.Etcd.Members, r.Etcd.Clusters = r.Etcd.Members[:1], [][]string{{"m1"}, {"m2", "m3"}}
	}, Down, []string{"etcd-two-clusters etcd", "singleton-no-standby kube-scheduler", "singleton-outside kube-controller-manager"}},
	{"member missing", 3, func(r *Report) { r.Etcd.Members = r.Etcd.Members[:2] }, Degraded, []string{"etcd-member-missing m3"}},
	{"member made anew", 3, func(r *Report) {
		r.Etcd.Members, r.Masters[2].OwnEtcd = r.Etcd.Members[:2], &OwnEtcd{Data: "damaged", Rejoins: "its data are damaged"}
	}, Degraded, []string{"etcd-member-anew m3"}},
	{"member of before a restore", 3, func(r *Report) {
		r.Etcd.Members, r.Masters[2].OwnEtcd = r.Etcd.Members[:2], &OwnEtcd{Data: DataIntact, Overtaken: "generation 2"}
	}, Degraded, []string{"etcd-member-overtaken m3"}},
	{"members unsure", 3, func(r *Report) { r.Etcd.Members = r.Etcd.Members[:2]; r.Etcd.Membership = No }, Healthy, nil},
	{"member of no master", 3, func(r *Report) { r.Etcd.Members[2].Name = "m9" }, Degraded,
		[]string{"etcd-member-missing m3", "etcd-member-foreign etcd/m9"}},
	{"a member that moved", 3, func(r *Report) { r.Etcd.Members[2].MovedTo = "https://10.0.9.3:2380" }, Degraded, []string{"etcd-member-address etcd/m3"}},
	{"unstarted member", 3, func(r *Report) { r.Etcd.Members = append(r.Etcd.Members, Member{ID: "ff", Role: RoleLearner}) }, Degraded,
		[]string{"etcd-member-unstarted etcd/ff"}},
	{"learner", 3, func(r *Report) { r.Etcd.Members[2].Role = RoleLearner }, Degraded, []string{"etcd-learner etcd/m3"}},
	{"behind by the limit", 3, func(r *Report) { r.Etcd.Members[2].Applied -= BehindLimit }, Healthy, nil},
	{"behind", 3, func(r *Report) { r.Etcd.Members[2].Applied -= BehindLimit + 1 }, Degraded, []string{"etcd-behind etcd/m3"}},
	{"ahead of the leader", 3, func(r *Report) { r.Etcd.Members[2].Applied += 100000 }, Healthy, nil},
	{"database nearly full", 3, func(r *Report) { r.Etcd.Members[2].DBSize = 7 << 30 }, Healthy, []string{"etcd-database-full etcd/m3"}},
	{"upgrade under way", 3, func(r *Report) { r.Etcd.Members[2].Version = "3.8.0" }, Healthy, []string{"etcd-versions etcd"}},

	{"one API server not ready", 3, func(r *Report) { r.APIServers[1].Ready = No }, Degraded, []string{"apiserver-not-ready m2/kube-apiserver"}},
	{"one API server dead", 3, func(r *Report) { loseAPIServer(r, 1) }, Degraded, []string{"apiserver-not-ready m2/kube-apiserver"}},
	{"no API server ready", 3, func(r *Report) {
		for i := range r.APIServers {
			r.APIServers[i].Ready = No
		}
	}, Down, []string{"apiserver-none apiserver"}},
	{"no API server at all", 3, func(r *Report) { r.APIServers = nil }, Down, []string{"apiserver-none apiserver"}},
	{"API servers not asked", 3, func(r *Report) {
		for i := range r.APIServers {
			r.APIServers[i].Ready = Unclear
		}
	}, Degraded, []string{"apiserver-unknown m1/kube-apiserver", "apiserver-unknown m2/kube-apiserver", "apiserver-unknown m3/kube-apiserver"}},
	{"two dead, one not asked", 3, func(r *Report) {
		r.APIServers[0].Ready, r.APIServers[1].Ready, r.APIServers[2].Ready = No, No, ""
	}, Degraded, []string{"apiserver-not-ready m1/kube-apiserver", "apiserver-not-ready m2/kube-apiserver", "apiserver-unknown m3/kube-apiserver"}},

	{"virtual IP is held", 3, func(r *Report) { r.VIP = vipOn("m1", "m2") }, Healthy, nil},
	{"virtual IP has no standby", 3, func(r *Report) { r.VIP = vipOn("m1") }, Healthy, []string{"vip-no-standby vip"}},
	{"virtual IP has no holder", 3, func(r *Report) { r.VIP = vipOn("") }, Degraded, []string{"vip-no-holder vip"}},
	{"control-plane endpoint serves", 3, func(r *Report) { r.FrontDoor = &FrontDoor{Address: "x:6443", Serving: Yes} }, Healthy, nil},
	{"control-plane endpoint does not", 3, func(r *Report) { r.FrontDoor = &FrontDoor{Address: "x:6443", Serving: No} }, Down, []string{"front-door front door"}},
	{"control-plane endpoint leads to a sick one", 3, func(r *Report) {
		r.FrontDoor = &FrontDoor{Serving: No, Latency: 0.01, Why: "HTTP 500"}
		r.APIServers[0].Ready = No
	}, Degraded, []string{"apiserver-not-ready m1/kube-apiserver", "front-door-sick front door"}},
	{"control-plane endpoint leads to sick ones only", 3, func(r *Report) {
		r.FrontDoor = &FrontDoor{Serving: No, Latency: 0.01, Why: "HTTP 500"}
		for i := range r.APIServers {
			r.APIServers[i].Ready, r.Balancers[i].Serving = No, No
		}
	}, Down, []string{"apiserver-none apiserver", "front-door front door"}},
	{"control-plane endpoint not tried", 3, func(r *Report) { r.FrontDoor = &FrontDoor{Address: "x:6443"} }, Degraded, []string{"front-door-unknown front door"}},
	{"one balancer lost", 3, func(r *Report) { r.Balancers[0].Serving = No }, Degraded, []string{"balancer-not-serving m1/hactl-lb"}},
	{"all balancers lost", 1, func(r *Report) { r.Balancers[0].Serving = No }, Down, []string{"front-door front door"}},
	{"no balancer", 1, func(r *Report) { r.Balancers = nil }, Down, []string{"front-door front door"}},
	{"all balancers lost behind a control-plane endpoint that serves", 1, func(r *Report) {
		r.Balancers[0].Serving = No
		r.FrontDoor = &FrontDoor{Serving: Yes}
	}, Degraded, []string{"balancer-not-serving balancers"}},
	{"balancer not tried", 3, func(r *Report) { r.Balancers[0].Serving = Unclear }, Degraded, []string{"balancer-unknown m1/hactl-lb"}},
	{"balancer shuns a ready API server", 3, func(r *Report) { r.Balancers[0].Backends[1].State = "ejected" }, Degraded,
		[]string{"balancer-backend m1/hactl-lb"}},
	{"drained", 3, func(r *Report) { r.Balancers[0].Backends[1].State = "drained" }, Healthy, []string{"backend-drained m1/hactl-lb"}},
	{"said no to a probe", 3, func(r *Report) { r.Balancers[0].Backends[1].State = "draining" }, Degraded, []string{"balancer-backend m1/hactl-lb"}},
	{"a removed backend finishes", 3, func(r *Report) { r.Balancers[0].Backends[1].State = "removed" }, Healthy, nil},

	{"nobody holds", 3, func(r *Report) { r.Singletons[0].Holder = "" }, Degraded, []string{"singleton-no-holder kube-scheduler"}},
	{"a master too slow for a lease", 3, func(r *Report) {
		r.Masters[1].Processes = append(r.Masters[1].Processes, Process{Name: "podmaster@kube-scheduler", Active: "active", Status: "waiting" + TooSlow})
	}, Healthy, []string{"singleton-too-slow kube-scheduler"}},
	{"nobody waits", 3, func(r *Report) { r.Singletons[0].Waiting = []string{} }, Degraded, []string{"singleton-no-standby kube-scheduler"}},
	{"who waits is not told", 3, func(r *Report) { r.Singletons[0].Waiting = nil }, Healthy, nil},
	{"holder silent for its TTL", 3, func(r *Report) { r.Singletons[0].Renewed = now.Add(-9 * time.Second) }, Healthy, nil},
	{"holder silent", 3, func(r *Report) { r.Singletons[0].Renewed = now.Add(-9001 * time.Millisecond) }, Degraded, []string{"singleton-silent kube-scheduler"}},
	{"holder's clock behind", 3, func(r *Report) {
		r.Singletons[0].Renewed, r.Masters[0].Agent.Skew = now.Add(-20*time.Second), -19.5
	}, Healthy, []string{"clock-skew m1"}},
	{"holder stale", 3, func(r *Report) { r.Singletons[0].Known = Stale }, Degraded, []string{"singleton-unknown kube-scheduler"}},
	{"holder unknown", 3, func(r *Report) { r.Singletons[0] = Singleton{Name: "x"} }, Degraded, []string{"singleton-unknown x"}},
	{"paused", 3, func(r *Report) { r.Singletons[0].Holder, r.Singletons[0].Paused = "", true }, Healthy, []string{"singleton-paused kube-scheduler"}},

	{"a trial's leftover", 3, func(r *Report) { r.Singletons = append(r.Singletons, extra("", time.Hour)) }, Healthy, nil},
	{"a trial that was killed", 3, func(r *Report) { r.Singletons = append(r.Singletons, extra("m1", time.Hour)) }, Healthy, nil},
	{"an extra one whose holder is silent", 3, func(r *Report) { r.Singletons = append(r.Singletons, extra("m1", time.Hour, "m2")) }, Healthy,
		[]string{"singleton-silent demo"}},
	{"an extra one that nobody takes", 3, func(r *Report) { r.Singletons = append(r.Singletons, extra("", time.Hour, "m2")) }, Healthy,
		[]string{"singleton-no-holder demo"}},
	{"an extra one on a worker", 3, func(r *Report) { r.Singletons = append(r.Singletons, extra("w1", 0, "w2")) }, Healthy, nil},
	{"a replaced master holds", 3, func(r *Report) { r.Singletons[0].Holder = "m9" }, Degraded, []string{"singleton-outside kube-scheduler"}},
	{"a replaced master is no standby", 3, func(r *Report) { r.Singletons[0].Waiting = []string{"m9"} }, Degraded, []string{"singleton-no-standby kube-scheduler"}},
	{"a replaced master that came back", 3, func(r *Report) {
		for i := range r.Masters {
			r.Masters[i].Peers = append(r.Masters[i].Peers, Peer{Name: "m9", Address: "10.245.1.19", State: "alive"}, Peer{Name: "m8", State: "left"})
		}
	}, Healthy, []string{"master-outside m9"}},
	{"a master that is no member", 3, func(r *Report) {
		loseAPIServer(r, 2)
		r.Etcd.Members = r.Etcd.Members[:2]
		r.Balancers[2] = Balancer{Name: "m3", Serving: No}
		r.Masters[2].Outside, r.Masters[2].Processes[1].Active = "etcd's members are m1 and m2", "inactive"
	}, Degraded, []string{"master-outside m3"}},
	{"who is a member nobody knows", 3, func(r *Report) {
		r.Etcd.Membership, r.Etcd.Members = No, r.Etcd.Members[:2]
		r.Masters[0].Peers = append(r.Masters[0].Peers, Peer{Name: "m9", State: "alive"})
	}, Healthy, nil},

	{"a spare stands ready", 4, standingBy(func(*Spare) {}), Healthy, nil},
	{"a spare that is not fit", 4, standingBy(func(s *Spare) { s.Why = "kube-apiserver is missing" }), Healthy, []string{"spare-not-ready m4"}},
	{"a dead spare", 4, func(r *Report) {
		standingBy(func(*Spare) {})(r)
		loseAgent(r, 3)
		r.Masters[3].Spare = true
	}, Healthy, []string{"spare-missing m4"}},
	{"the certificate of a spare", 4, func(r *Report) {
		standingBy(func(*Spare) {})(r)
		r.Masters[3].Certificates[0].NotAfter = now
	}, Degraded, []string{"certificate-expired m4/certificates"}},
	{"a lost master, and a spare", 4, m2LostWithSpare(func(s *Spare) { s.Lost, s.LostFor = "m2", 600 }), Degraded,
		[]string{"master-unreachable m2", "etcd-no-spare etcd", "spare-takes-over m4"}},
	{"a lost master, and a spare that waits for a person", 4, m2LostWithSpare(func(s *Spare) { s.Lost, s.LostFor, s.After = "m2", 600, 0 }), Degraded,
		[]string{"master-unreachable m2", "etcd-no-spare etcd", "spare-takes-over m4"}},
	{"a lost master whom nobody replaces", 4, m2LostWithSpare(func(s *Spare) { s.Lost, s.LostFor, s.Against = "m2", 7200, "no backup was restored as a test" }), Degraded,
		[]string{"master-unreachable m2", "etcd-no-spare etcd", "spare-held m4"}},
	{"a spare that takes a place", 4, m2LostWithSpare(func(s *Spare) { s.Lost, s.LostFor, s.Takes = "m2", 7200, true }), Degraded,
		[]string{"master-unreachable m2", "etcd-no-spare etcd", "spare-takes-over m4"}},
	{"a master that was replaced by a spare", 4, replaced, Healthy, []string{"spare-missing m2"}},
	{"and is switched on again", 4, func(r *Report) {
		on := r.Masters[1]
		replaced(r)
		r.Masters[1], r.Unknown = on, nil
		r.Masters[1].Outside = "member a2 was removed"
	}, Healthy, []string{"master-outside m2"}},
	{"a place that nobody takes", 4, func(r *Report) {
		standingBy(func(*Spare) {})(r)
		r.Etcd.Members = r.Etcd.Members[:2]
	}, Degraded, []string{"etcd-member-missing m3"}},

	{"agent lost", 3, func(r *Report) { loseAgent(r, 2) }, Degraded, []string{"agent-unreachable m3/hactl-agent"}},
	{"agent upgraded", 3, func(r *Report) { r.Masters[2].Agent.Version = "v0.2.0" }, Healthy, []string{"agent-versions masters"}},
	{"clock at the limit", 3, func(r *Report) { r.Masters[1].Agent.Skew = 0.5 }, Healthy, nil},
	{"clock ahead", 3, func(r *Report) { r.Masters[1].Agent.Skew = 0.51 }, Healthy, []string{"clock-skew m2"}},
	{"clock behind", 3, func(r *Report) { r.Masters[1].Agent.Skew = -12 }, Healthy, []string{"clock-skew m2"}},
	{"gossip is late", 3, func(r *Report) { r.Masters[0].Peers[1].State = "suspect" }, Healthy, nil},
	{"gossip lost one way", 3, func(r *Report) { r.Masters[0].Peers[1].State = "dead" }, Degraded, []string{"gossip-lost m1/hactl-agent"}},
	{"a firewall", 3, func(r *Report) {
		r.Masters[0].Blocked = []Blocked{{"m3", "10.0.0.3:2380", "no answer"}, {"m3", "10.0.0.3:2379", "no answer"}}
		r.Masters[1].Blocked = r.Masters[0].Blocked[:1]
	}, Degraded, []string{"port-blocked m3"}},
	{"gossip never met", 3, func(r *Report) { r.Masters[0].Peers = r.Masters[0].Peers[:2] }, Degraded, []string{"gossip-lost m1/hactl-agent"}},
	{"gossip met nobody", 3, func(r *Report) { r.Masters[0].Peers = []Peer{} }, Degraded, []string{"gossip-lost m1/hactl-agent", "gossip-lost m1/hactl-agent"}},
	{"gossip not told", 3, func(r *Report) { r.Masters[0].Peers = nil }, Healthy, nil},

	{"process failed", 3, func(r *Report) { r.Masters[0].Processes[2].Active = "failed" }, Degraded, []string{"process-not-active m1/hactl-lb"}},
	{"process starting", 3, func(r *Report) { r.Masters[0].Processes[2].Active = "activating" }, Degraded, []string{"process-not-active m1/hactl-lb"}},
	{"restarted thrice long ago", 3, func(r *Report) { r.Masters[0].Processes[2].Restarts = 3 }, Healthy, nil},
	{"restarted twice just now", 3, func(r *Report) { flap(r, 2) }, Healthy, nil},
	{"restarted thrice just now", 3, func(r *Report) { flap(r, 3) }, Healthy, []string{"process-flapping m1/hactl-lb"}},
	{"watchdog paused", 3, func(r *Report) { r.Masters[0].Watchdog.Paused = true }, Healthy, []string{"watchdog-paused m1/watchdog"}},
	{"one unit paused", 3, func(r *Report) { r.Masters[0].Watchdog.Targets[0].Paused = true }, Healthy, []string{"watchdog-paused m1/kube-apiserver"}},
	{"a host beyond help", 3, func(r *Report) { r.Masters[2].Watchdog = &Watchdog{Marked: "kube-apiserver: budget spent"} }, Degraded, []string{"master-marked m3"}},
	{"disk nearly full", 3, noticeOnM2("disk:/d", CodeDiskLow, "5 MiB of 100 are free at /d"), Healthy, []string{"disk-low m2/disk:/d"}},
	{"the disk of a trial cluster nearly full", 3, func(r *Report) {
		r.Dev = true
		for i := range r.Masters {
			r.Masters[i].Watchdog.Notices = []WatchNotice{{Name: fmt.Sprintf("disk:/dev/m%d", i+1), Code: CodeDiskLow, Text: "5 MiB of 100 are free"}}
		}
	}, Healthy, []string{"disk-low m1/disk:/dev/m1"}},
	{"clocks differ by a notice", 3, noticeOnM2("clock", CodeClockSkew, "m3 is 3s ahead"), Healthy, []string{"clock-skew m2/clock"}},
	{"etcd grows", 3, noticeOnM2("etcd", CodeEtcdGrowing, "full in 3 days"), Healthy, []string{"etcd-growing etcd"}},
	{"etcd is full", 3, func(r *Report) {
		r.Etcd.Members[1].Alarms, r.Etcd.Members[1].DBSize = []string{"NOSPACE"}, 8<<30
		r.Masters[1].Watchdog = &Watchdog{Notices: []WatchNotice{{Name: "etcd", Code: CodeEtcdUsage, Text: "mostly events"}}}
	}, Down, []string{"etcd-alarm etcd", "etcd-usage etcd"}},
	{"certificates that cannot be issued again", 3, noticeOnM2("certificates", CodeCertificateOverdue, "apiserver.crt is due"), Healthy,
		[]string{"certificate-overdue m2/certificates"}},
	{"a part of an agent that fails", 3, noticeOnM2("backups", CodeAgentPartFailing, "panic: a bug"), Healthy, []string{"agent-part-failing m2/backups"}},
	{"logs that cannot be shipped", 3, noticeOnM2("logging", CodeTelemetry, "cannot ship this master's logs"), Healthy, []string{"telemetry m2/logging"}},
	{"a change of a key that nobody finishes", 3, noticeOnM2("service-accounts", CodeKeyChange, "both are good since yesterday"), Healthy,
		[]string{"key-change service-accounts"}},
	{"two masters without a way to Services, and an aggregated API that is down", 3, func(r *Report) {
		for i := range 2 {
			r.Masters[i].Watchdog = &Watchdog{Notices: []WatchNotice{
				{Name: TaskAPIServices, Code: CodeAPIServiceDown, Text: "v1beta1.metrics.k8s.io (FailedDiscoveryCheck)", NoticeFacts: NoticeFacts{Object: "v1beta1.metrics.k8s.io"}},
				{Name: WayTunnel, Code: CodeServicesUnreachable, Text: "kube-system/metrics-server (no node has a tunnel to this master)"},
			}}
		}
	}, Healthy, []string{"apiservice-down apiservices", "services-unreachable m1", "services-unreachable m2"}},
	{"nodes without hactl-pods, which every agent reports", 3, func(r *Report) {
		for i := range r.Masters {
			r.Masters[i].Watchdog.Notices = []WatchNotice{{Name: TaskPodAccess, Code: CodePodAccess, Text: "w1, w2", NoticeFacts: NoticeFacts{Object: "w1"}}}
		}
	}, Healthy, []string{"pod-access hactl-pods"}},
	{"legacy security settings, which every agent reports", 3, noticeOnAll("security", CodeLegacySecurity, "security.configMaps"), Healthy,
		[]string{"legacy-security security"}},
	{"held pods, which every agent reports", 3, noticeOnAll("pods", CodePodsHeld, "shop/db-0 (w2 has not said what it runs)"), Healthy, []string{"pods-held pods"}},
	{"a dead webhook, which every agent reports", 3, noticeOnAll("role-bindings", CodeAdmissionBlocked, "webhook dead is in the way"), Healthy,
		[]string{"admission-blocked role-bindings"}},
	{"serving certificates that cannot be approved", 3, noticeOnM2("kubelets", CodeServingCertificates, "list the nodes: unexpected end of JSON input"), Degraded,
		[]string{"serving-certificates kubelets"}},
	{"an upgrade that has stopped", 3, noticeOnM2("kubernetes", CodeUpgrade, "m3 failed"), Healthy, []string{"upgrade kubernetes"}},
	{"an upgrade that awaits its second step", 3, noticeOnAll("kubernetes", CodeUpgradeNotFinal, "it emulates v1.36.3"), Healthy,
		[]string{"upgrade-not-finalized kubernetes"}},
	{"watchdog held", 3, func(r *Report) { r.Masters[0].Watchdog.Targets[0].Held = true }, Degraded, []string{"watchdog-held m1/kube-apiserver"}},

	{"certificate 31 days", 3, func(r *Report) { expire(r, 31*24*time.Hour) }, Healthy, nil},
	{"certificate 30 days", 3, func(r *Report) { expire(r, 30*24*time.Hour) }, Healthy, []string{"certificate-expiring m1/certificates"}},
	{"certificate 7 days", 3, func(r *Report) { expire(r, 7*24*time.Hour) }, Degraded, []string{"certificate-expiring m1/certificates"}},
	{"certificate expired", 3, func(r *Report) { expire(r, 0) }, Degraded, []string{"certificate-expired m1/certificates"}},
	{"certificate of tomorrow", 3, func(r *Report) { r.Masters[0].Certificates[0].NotBefore = now.Add(time.Hour) }, Degraded,
		[]string{"certificate-expired m1/certificates"}},
	{"certificate missing", 3, func(r *Report) { r.Masters[0].Certificates[0] = Certificate{File: "x.crt", Error: "no such file"} }, Degraded,
		[]string{"certificate-unreadable m1/certificates"}},

	{"backups as they should be", 3, saved(func(*Backups) {}), Healthy, nil},
	{"no backup yet", 3, saved(func(b *Backups) { *b = Backups{Every: 3600, Began: now.Add(-time.Hour)} }), Healthy, nil},
	{"never a backup", 3, saved(func(b *Backups) { *b = Backups{Every: 3600, Began: now.Add(-3 * time.Hour)} }), Healthy, []string{"backup-late backup"}},
	{"a backup at the limit", 3, saved(func(b *Backups) { b.Made = now.Add(-130 * time.Minute) }), Healthy, nil},
	{"a master without a copy", 3, saved(func(b *Backups) { b.Uncopied = map[string]*BackupFailure{"m2": {Since: now, Error: "no room"}} }), Healthy, []string{"backup-failing backup/m2"}},
	{"a late backup", 3, saved(func(b *Backups) { b.Made = now.Add(-131 * time.Minute) }), Healthy, []string{"backup-late backup"}},
	{"a backup of next year", 3, saved(func(b *Backups) { b.Made = now.AddDate(1, 0, 0) }), Healthy, []string{"backup-late backup"}},
	{"a backup that is late for a reason", 3, saved(func(b *Backups) {
		b.Made, b.Failed = now.AddDate(0, 0, -1), &BackupFailure{Since: now.Add(-time.Hour), Error: "no voter"}
	}), Healthy, []string{"backup-failing backup"}},
	{"one place gets no backups", 3, saved(func(b *Backups) {
		b.Destinations[1].Failed = &BackupFailure{Since: now.Add(-time.Hour), Error: "no bucket"}
	}), Healthy, []string{"backup-failing s3://backups/prod"}},
	{"old backups stay", 3, saved(func(b *Backups) {
		b.Destinations[1].Unpruned = &BackupFailure{Since: now.Add(-time.Hour), Error: "access denied"}
	}), Healthy, []string{"backup-unpruned s3://backups/prod"}},
	{"a continuous backup that changes its writer", 3, saved(func(b *Backups) { b.Continuous = []ContinuousBackup{{URL: "s3://backups/prod", Unsaved: 30}} }), Healthy, nil},
	{"a continuous backup that is behind", 3, saved(func(b *Backups) {
		b.Continuous = []ContinuousBackup{{URL: "s3://backups/prod", Unsaved: 31}}
	}), Healthy, []string{"backup-behind s3://backups/prod"}},
	{"a continuous backup with a gap", 3, saved(func(b *Backups) {
		b.Continuous = []ContinuousBackup{{URL: "s3://backups/prod", Current: true, Broke: &BackupFailure{Since: now, Error: "compacted"}}}
	}), Healthy, []string{"backup-new-chain s3://backups/prod"}},
	{"a backup that cannot be restored", 3, saved(func(b *Backups) { b.TestRestore.Error = "it is damaged" }), Healthy, []string{"backup-broken backup"}},
	{"add-ons without nodes, on their way, or drifted", 3, withAddons(
		Addon{Name: "a", State: "waiting", Since: now.Add(-time.Hour)}, Addon{Name: "b", State: "progressing"},
		Addon{Name: "c", State: "pending", Since: now.Add(-time.Minute)}, Addon{Name: "d", State: "ready", Drifted: 1},
	), Healthy, nil},
	{"sick add-ons block nothing", 3, withAddons(
		Addon{Name: "a", State: "failed", BuiltIn: true}, Addon{Name: "b", State: "degraded"},
		Addon{Name: "c", State: "pending", Since: now.Add(-time.Hour)}, Addon{Name: "d", State: "removing", Since: now.Add(-time.Hour)},
	), Healthy, []string{"addon-failed addon:a", "addon-degraded addon:b", "addon-stuck addon:c", "addon-stuck addon:d"}},
	{"nodes that are heard, or never were", 3, func(r *Report) { r.Failover = &Failover{Level: "fence", Nodes: 5, Limit: 2, Unwatched: 1} }, Healthy, nil},
	{"lost nodes block nothing", 3, withLostNodes, Healthy, []string{"nodes-held nodes", "node-given-up nodes:fence", "node-silent nodes:traffic", "node-unfenced nodes"}},
	{"add-ons without a quorum", 3, func(r *Report) { withAddons(Addon{Name: "a", State: "failed"})(r); r.Etcd.Quorum = No }, Down, []string{"etcd-no-quorum etcd"}},
	{"nobody has the key", 3, saved(func(b *Backups) { b.KeyKept = false }), Healthy, []string{"backup-key backup"}},
	{"backups on own disks", 3, saved(func(b *Backups) { b.Destinations = b.Destinations[:1] }), Healthy, []string{"backup-own-disks backup"}},
	{"a volume was given up", 3, func(r *Report) {
		r.Volumes = &Volumes{Problems: []VolumeProblem{{Code: CodeVolumeGivenUp, Claim: "a/b", Node: "w1"}}}
	}, Healthy, []string{"volume-given-up volume/a/b"}},
	{"volumes at risk", 3, func(r *Report) {
		r.Volumes = &Volumes{}
		for _, code := range []string{CodeVolumeBackupBroken, CodeVolumeBackupFailing, CodeVolumeBackupLate, CodeVolumeCopiesApart, CodeVolumeMissing} {
			r.Volumes.Problems = append(r.Volumes.Problems, VolumeProblem{Code: code, Claim: "a/b", Node: "w1"})
		}
	}, Healthy, []string{"volume-backup-broken volume/a/b", "volume-backup-failing volume/a/b", "volume-backup-late volume/a/b", "volume-copies-apart volume/a/b", "volume-missing volume/a/b"}},
	{"volumes cannot be held", 3, func(r *Report) { r.Volumes = &Volumes{Error: "denied"} }, Healthy, []string{"volumes-unprotected volumes"}},
	{"backups of a trial cluster", 3, func(r *Report) {
		r.Dev = true
		saved(func(b *Backups) { b.KeyKept, b.Destinations = false, b.Destinations[:1] })(r)
	}, Healthy, nil},

	{"something unknown", 3, func(r *Report) {
		r.Masters[0].Agent.Skew = 3
		r.Unknown = []Unknown{{"m1", "certificates", "permission denied"}}
	}, Degraded, []string{"unknown m1", "clock-skew m1"}},
	{"something unknown beside a reason", 3, func(r *Report) {
		r.Etcd.Members[2].Role = RoleLearner
		r.Unknown = []Unknown{{"m1", "certificates", "permission denied"}}
	}, Degraded, []string{"etcd-learner etcd/m3"}},
	{"nothing answers", 3, loseAll, Down, []string{"nothing-answers cluster"}},
	{"nothing could be asked", 3, func(r *Report) {
		loseAll(r)
		for i := range r.Masters {
			r.APIServers[i].Ready, r.Balancers[i].Serving = Unclear, Unclear
		}
		r.Etcd.Quorum = Unclear
	}, Down, []string{"nothing-answers cluster"}},
	{"nothing answers, but the supervisor here", 1, func(r *Report) {
		p := r.Masters[0].Processes
		loseAll(r)
		p[0].Active = "failed"
		r.Masters[0].Processes, r.Masters[0].ProcessesFrom = p, "supervisor"
	}, Down, []string{"nothing-answers cluster", "process-not-active m1/hactl-etcd"}},
	{"one master lost", 3, func(r *Report) { loseMaster(r, 1) }, Degraded, []string{"master-unreachable m2", "etcd-no-spare etcd"}},
	{"one master lost but for its supervisor", 3, func(r *Report) {
		p := r.Masters[1].Processes
		loseMaster(r, 1)
		r.Masters[1].Processes, r.Masters[1].ProcessesFrom = p, "supervisor"
	}, Degraded, []string{
		"etcd-unreachable etcd/m2", "etcd-no-spare etcd", "apiserver-not-ready m2/kube-apiserver", "balancer-not-serving m2/hactl-lb",
		"agent-unreachable m2/hactl-agent",
	}},
	{"most masters lost", 3, func(r *Report) { loseMaster(r, 1); loseMaster(r, 2); endQuorum(r) }, Down, []string{
		"etcd-no-quorum etcd", "apiserver-none apiserver", "front-door front door", "master-unreachable m2", "master-unreachable m3",
		"singleton-unknown kube-scheduler", "singleton-unknown kube-controller-manager",
	}},
}

// extra is a singleton that the configuration does not name.
func extra(holder string, silent time.Duration, waiting ...string) Singleton {
	return Singleton{Name: "demo", Known: Linearizable, Extra: true, Holder: holder, TTL: 3, Renewed: now.Add(-silent), Waiting: waiting}
}

// inMaintenance stops the API server of m3, and gives it a record.
func inMaintenance(state string) func(*Report) {
	return func(r *Report) {
		loseAPIServer(r, 2)
		r.Masters[2].Processes[1].Active = "inactive"
		r.Maintenance = []Maintenance{{Machine: "m3", Role: AsMaster, State: state}}
	}
}

// noticeOnM2 lets the agent of m2 report a notice.
func noticeOnM2(name, code, text string) func(*Report) {
	return func(r *Report) {
		r.Masters[1].Watchdog = &Watchdog{Notices: []WatchNotice{{Name: name, Code: code, Text: text}}}
	}
}

// noticeOnAll lets every agent report a notice.
func noticeOnAll(name, code, text string) func(*Report) {
	return func(r *Report) {
		for i := range r.Masters {
			r.Masters[i].Watchdog = &Watchdog{Notices: []WatchNotice{{Name: name, Code: code, Text: text}}}
		}
	}
}

func flap(r *Report, times int) {
	p := &r.Masters[0].Processes[2]
	p.Restarts, p.Since = times, now.Add(-FlapWindow+time.Second)
}

func expire(r *Report, left time.Duration) { r.Masters[0].Certificates[0].NotAfter = now.Add(left) }

func TestRules(t *testing.T) {
	for _, c := range rules {
		t.Run(c.name, func(t *testing.T) {
			r := judged(c.masters, c.change)
			var got []string
			for _, x := range r.Reasons {
				got = append(got, x.Code+" "+x.Object)
				if x.Text == "" || strings.Contains(x.Text, "%!") {
					t.Errorf("%s: text %q", x.Code, x.Text)
				}
			}
			if r.Verdict != c.verdict || !slices.Equal(got, c.want) {
				t.Errorf("%s %q\nwant %s %q", r.Verdict, got, c.verdict, c.want)
			}
		})
	}
}

// The agents would drain it again within seconds.
func TestNobodyIsToldToUndrainAQuarantinedMaster(t *testing.T) {
	r := healthy(3)
	r.Masters[2].Watchdog = &Watchdog{Marked: "kube-apiserver: budget spent"}
	r.Balancers[0].Backends[1].State, r.Balancers[0].Backends[2].State = BackendDrained, BackendDrained
	Judge(r)
	var hints []string
	for _, x := range r.Reasons {
		if x.Code == CodeBackendDrained {
			hints = append(hints, x.Hint)
		}
	}
	if want := []string{"on m1: hactl lb undrain m2", ""}; !slices.Equal(hints, want) {
		t.Errorf("the hints for m2 and m3 are %q, want %q", hints, want)
	}
}

func TestJudgingTwiceChangesNothing(t *testing.T) {
	for _, c := range rules {
		once, twice := judged(c.masters, c.change), judged(c.masters, c.change)
		Judge(twice)
		if !reflect.DeepEqual(once, twice) {
			t.Errorf("%s: %+v\n%+v", c.name, once.Reasons, twice.Reasons)
		}
	}
}

// An empty report contains no information, so it can never be healthy.
func TestNothingIsNotHealthy(t *testing.T) {
	r := &Report{}
	Judge(r)
	if r.Verdict != Down || r.Answered {
		t.Errorf("an empty report is %s, answered %v", r.Verdict, r.Answered)
	}
}

// Losing anything else never improves the verdict.
func TestLossIsMonotone(t *testing.T) {
	order := map[Verdict]int{Healthy: 0, Degraded: 1, Down: 2}
	losses := []func(*Report, int){loseEtcd, loseAPIServer, loseAgent, loseMaster}
	for _, first := range losses {
		for _, second := range losses {
			r := healthy(3)
			first(r, 0)
			Judge(r)
			before := r.Verdict
			second(r, 1)
			endQuorum(r)
			Judge(r)
			if before == Healthy || order[r.Verdict] < order[before] {
				t.Errorf("%s, then %s", before, r.Verdict)
			}
		}
	}
}

func TestWhoAnswered(t *testing.T) {
	cases := map[string]struct {
		change func(*Report)
		want   bool
	}{
		"nobody":                     {func(*Report) {}, false},
		"a supervisor":               {func(r *Report) { r.Masters[0].ProcessesFrom = "supervisor" }, false},
		"a member":                   {func(r *Report) { r.Etcd.Members[0].Reachable = true }, true},
		"a 500":                      {func(r *Report) { r.APIServers[0].Latency = 0.1 }, true},
		"an agent":                   {func(r *Report) { r.Masters[0].Agent.Reachable = true }, true},
		"a balancer":                 {func(r *Report) { r.Balancers[0].Backends = []Backend{{Name: "m1"}} }, true},
		"the control-plane endpoint": {func(r *Report) { r.FrontDoor = &FrontDoor{Serving: Yes} }, true},
	}
	for name, c := range cases {
		r := judged(3, loseAll, c.change)
		if r.Answered != c.want {
			t.Errorf("%s: answered %v, want %v", name, r.Answered, c.want)
		}
	}
}

// One of the rules above produces each code, and the documentation explains it.
func TestEveryCodeIsTestedAndDocumented(t *testing.T) {
	file := must.Get(parser.ParseFile(token.NewFileSet(), "codes.go", nil, 0))(t)
	codes := map[string]bool{}
	ast.Inspect(file, func(n ast.Node) bool {
		if lit, ok := n.(*ast.BasicLit); ok && lit.Kind == token.STRING {
			code := must.Get(strconv.Unquote(lit.Value))(t)
			codes[code] = true
		}
		return true
	})
	if len(codes) < 30 {
		t.Fatalf("only %d codes found in codes.go", len(codes))
	}
	doc := must.Get(os.ReadFile("../../docs/reference/status.md"))(t)
	for code := range codes {
		if !strings.Contains(string(doc), "`"+code+"`") {
			t.Errorf("docs/reference/status.md does not mention `%s`", code)
		}
	}
	for _, c := range rules {
		for _, w := range c.want {
			delete(codes, strings.Fields(w)[0])
		}
	}
	if len(codes) > 0 {
		t.Errorf("no rule test produces %q", slices.Sorted(maps.Keys(codes)))
	}
}
