package spare

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/downtime"
)

var vacancyNow = time.Date(2026, 12, 19, 18, 0, 0, 0, time.UTC)

// provenAt returns the masters' record of a backup of this age that was restored as a test, and
// is stored in a place like p.
func provenAt(ago time.Duration, p ledger.Destination) ledger.State {
	p.Made, p.Revision = vacancyNow.Add(-ago), 7
	p.Newest = "prod-1a2b3c4d-" + p.Made.Format("20060102T150405Z") + "-r7.tar.zst.age"
	return ledger.State{Destinations: []ledger.Destination{p}, Proven: p.Newest}
}

// lostForTwoHours is a cluster of three masters and the spare m4. m2 has been lost for two hours,
// and all conditions for replacing it hold.
func lostForTwoHours() vacancy {
	v := vacancy{
		now: vacancyNow, after: time.Hour, every: time.Hour, slots: 3, masters: []string{"m1", "m2", "m3"}, config: "c",
		self: etcddata.Peer{Name: "m4", URL: "https://10.0.0.4:2380"}, backups: provenAt(time.Hour, ledger.Destination{Master: "m1"}),
		missing: api.Witnesses{
			"m1": {Config: "c", For: map[string]status.Seconds{"m2": 7200}},
			"m3": {Config: "c", For: map[string]status.Seconds{"m2": 7300}},
		},
	}
	for _, name := range v.masters {
		v.members = append(v.members, etcdadmin.MemberStatus{
			Name: name, IDText: "id-" + name, Role: etcdadmin.Voter, Reachable: true, LeaderID: "id-m1", PeerURLs: []string{"https://10.0.0." + name[1:] + ":2380"},
		})
	}
	v.members[1].Reachable, v.members[1].LeaderID = false, ""
	return v
}

func inMaintenance(name string) func(*vacancy) {
	return func(v *vacancy) {
		v.maintenance.Records = []downtime.Record{{Maintenance: status.Maintenance{Machine: name}}}
	}
}

// vacancies are changes to this situation, and what the spare then does.
var vacancies = []struct {
	what     string
	change   func(*vacancy)
	lost     string
	ready    bool
	obstacle string
}{
	{"lost for long", func(*vacancy) {}, "m2", true, ""},
	{"only a person decides", func(v *vacancy) { v.after = 0 }, "m2", false, ""},
	{"it reboots", func(v *vacancy) { v.missing["m3"].For["m2"] = 300 }, "m2", false, ""},
	{"m3 still sees it", func(v *vacancy) { delete(v.missing["m3"].For, "m2") }, "", false, ""},
	{"m3 does not say", func(v *vacancy) { delete(v.missing, "m3") }, "m2", false, "m3 does not say"},
	{"it answers again", func(v *vacancy) { v.members[1].Reachable = true }, "", false, ""},
	{"nobody is lost", func(v *vacancy) { v.members[1].Reachable, v.missing = true, nil }, "", false, ""},
	{"it is out, and nobody has its place", func(v *vacancy) { v.members = append(v.members[:1], v.members[2]) }, "m2", true, ""},
	{"another spare died when it was out", func(v *vacancy) {
		v.members, v.masters = append(v.members[:1], v.members[2]), append(v.masters, "m5")
		v.missing["m1"].For["m5"], v.missing["m3"].For["m5"] = 600, 600
	}, "m5", false, ""},
	{"it is out, and on", func(v *vacancy) {
		v.members, v.missing["m2"] = append(v.members[:1], v.members[2]), api.Missing{Config: "c"}
	}, "", false, ""},
	{"another spare has its place", func(v *vacancy) {
		v.members[1].Name, v.members[1].Reachable, v.members[1].LeaderID = "m5", true, "id-m1"
		v.missing["m5"] = v.missing["m1"]
	}, "", false, ""},
	{"two are lost", func(v *vacancy) { v.members[2].Reachable, v.members[2].LeaderID = false, "" }, "m2", false, "1 of 3 voters"},
	{"another one joins", func(v *vacancy) {
		v.members = append(v.members, etcdadmin.MemberStatus{IDText: "id-m5", Role: etcdadmin.Learner, PeerURLs: []string{"https://10.0.0.5:2380"}})
	}, "m2", false, "still a learner"},
	{"no backup was ever restored as a test", func(v *vacancy) { v.backups.Proven = "" }, "m2", false, "no backup"},
	{"an old backup", func(v *vacancy) { v.backups = provenAt(3*time.Hour, ledger.Destination{Master: "m1"}) }, "m2", false, "not within the last 2 hours"},
	{"a backup of next year", func(v *vacancy) { v.backups = provenAt(-8760*time.Hour, ledger.Destination{Master: "m1"}) }, "m2", false, "not within the last 2 hours"},
	{"a backup on the lost master's disk", func(v *vacancy) { v.backups = provenAt(time.Hour, ledger.Destination{Master: "m2", OwnDisk: true}) }, "m2", false, "not available without m2"},
	{"a backup in a share that went with it", func(v *vacancy) {
		v.backups = provenAt(time.Hour, ledger.Destination{Master: "m1", Failed: &ledger.Failure{Error: "no answer"}})
	}, "m2", false, "not available without m2"},
	{"a backup on another one's", func(v *vacancy) { v.backups = provenAt(time.Hour, ledger.Destination{Master: "m1", OwnDisk: true}) }, "m2", true, ""},
	{"a backup that the lost master stored elsewhere", func(v *vacancy) { v.backups = provenAt(time.Hour, ledger.Destination{Master: "m2"}) }, "m2", true, ""},
	{"it is in maintenance", inMaintenance("m2"), "m2", false, "m2 is in maintenance"},
	{"this machine is", inMaintenance("m4"), "m2", false, "m4 is in maintenance"},
	{"another one is", inMaintenance("m3"), "m2", true, ""},
	{"somebody restarts", func(v *vacancy) { v.busy = true }, "m2", false, "in progress"},
	{"another configuration", func(v *vacancy) { v.config = "old" }, "m2", false, "m1 has a different configuration"},
	{"this machine is not fit", func(v *vacancy) { v.preflightError = "no kube-apiserver" }, "m2", false, "no kube-apiserver"},
}

// Each of vacancyMistakes breaks one rule by changing the situation.
var vacancyMistakes = map[string]func(*vacancy){
	"a member that answers may be lost": func(v *vacancy) {
		for i, m := range v.members {
			if m.Name == "m2" {
				v.members[i].Reachable, v.members[i].LeaderID = false, ""
			}
		}
	},
	"no time needs to pass": func(v *vacancy) { v.after = min(v.after, 1) },
	"the others need not be a healthy quorum": func(v *vacancy) {
		for i, m := range v.members {
			if m.Name != "m2" {
				v.members[i].Reachable, v.members[i].LeaderID, v.members[i].Role = true, "id-m1", etcdadmin.Voter
			}
		}
	},
	"a backup need not have been restored as a test": func(v *vacancy) { v.backups = provenAt(time.Hour, ledger.Destination{Master: "m1"}) },
	"nor be fresh": func(v *vacancy) { v.every = 100_000 * time.Hour },
	"nor lie elsewhere than on the lost master": func(v *vacancy) {
		for i := range v.backups.Destinations {
			v.backups.Destinations[i].Master, v.backups.Destinations[i].Failed = "m1", nil
		}
	},
	"maintenance is a loss":                     func(v *vacancy) { v.maintenance.Records = nil },
	"others may be at it":                       func(v *vacancy) { v.busy = false },
	"the masters may have other configurations": func(v *vacancy) { v.config = "c" },
	"there may be more members than places":     func(v *vacancy) { v.slots++ },
	"a free place counts from the first master that was lost": func(v *vacancy) {
		v.masters = slices.DeleteFunc(v.masters, func(m string) bool { return m == "m5" })
	},
}

// vacancyFault returns what is wrong with the decision about a vacancy, or an empty string.
func vacancyFault(i int, mistake func(*vacancy)) string {
	c, v := vacancies[i], lostForTwoHours()
	c.change(&v)
	mistake(&v)
	if o := v.decide(); o.lost != c.lost || o.ready() != c.ready || !strings.Contains(o.obstacle, c.obstacle) || (o.obstacle == "") != (c.obstacle == "") {
		return c.what + ": " + o.lost + ", " + o.obstacle
	}
	return ""
}

func TestWhenASpareTakesAPlace(t *testing.T) {
	for i := range vacancies {
		if fault := vacancyFault(i, func(*vacancy) {}); fault != "" {
			t.Errorf("%s; want %+v", fault, vacancies[i])
		}
	}
}

func TestVacancyMutants(t *testing.T) {
	for what, mistake := range vacancyMistakes {
		caught := ""
		for i := range vacancies {
			if fault := vacancyFault(i, mistake); fault != "" {
				caught = fault
			}
		}
		if caught == "" {
			t.Errorf("nobody notices when %s", what)
		}
	}
}
