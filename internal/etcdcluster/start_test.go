package etcdcluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/internal/etcdlog"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

func TestDecideStart(t *testing.T) {
	cfg := etcdconf.Config{
		Name: "m1", Cluster: "prod", DataDir: "/data", StateDir: "/state",
		ClientURL: "https://10.0.0.1:2379", PeerURL: "https://10.0.0.1:2380",
	}
	peers := []etcddata.Peer{{Name: "m1", URL: cfg.PeerURL}, {Name: "m2", URL: "https://10.0.0.2:2380"}, {Name: "m3", URL: "https://10.0.0.3:2380"}}
	found := etcddata.NewIntent("prod", "m1", peers)
	id, clusterID, err := found.IDs()
	must.Do(t, err)
	with := func(f func(*etcddata.Intent)) *etcddata.Intent {
		in := found
		f(&in)
		return &in
	}
	used := with(func(in *etcddata.Intent) {
		in.State, in.MemberID, in.ClusterID = etcddata.Used, wire.ID(id), wire.ID(clusterID)
	})
	join := with(func(in *etcddata.Intent) { in.Action, in.MemberID, in.ClusterID = etcddata.Join, "aa", "cc" })
	whole := etcddata.Identity{WAL: true, DB: true, MemberID: id, ClusterID: clusterID, Name: "m1", PeerURLs: []string{cfg.PeerURL}}
	data := func(f func(*etcddata.Identity)) etcddata.Identity {
		d := whole
		f(&d)
		return d
	}
	const (
		fresh = embed.ClusterStateFlagNew
		exist = embed.ClusterStateFlagExisting
	)
	for _, tt := range []struct {
		name   string
		in     *etcddata.Intent
		data   etcddata.Identity
		refuse error
		state  string
		note   string // expected in startPlan.notes
	}{
		{name: "told to create a cluster, empty", in: &found, state: fresh},
		{name: "told to join, empty", in: join, state: exist},
		{name: "restart", in: used, data: whole, state: exist},
		{name: "restart before the intent was recorded as used", in: &found, data: whole, state: exist},
		{name: "restart, and the database does not know its name yet", in: used, data: data(func(d *etcddata.Identity) { d.Name, d.PeerURLs = "", nil }), state: exist},
		{name: "data without an intent are adopted", data: whole, state: exist, note: "adopted"},
		{name: "moved to another address", in: used, data: data(func(d *etcddata.Identity) { d.PeerURLs = []string{"https://10.0.0.9:2380"} }), state: exist, note: "10.0.0.9"},
		{name: "first start interrupted before the log", in: &found, data: etcddata.Identity{DB: true}, state: fresh},

		{name: "never told anything", refuse: ErrNoIntent},
		{name: "data lost", in: used, refuse: etcddata.ErrDataLost},
		{name: "data lost after joining", in: with(func(in *etcddata.Intent) { *in = *join; in.State = etcddata.Used }), refuse: etcddata.ErrDataLost},
		{name: "log lost", in: used, data: etcddata.Identity{DB: true}, refuse: etcddata.ErrDataLost},
		{name: "log lost, no intent", data: etcddata.Identity{DB: true}, refuse: etcddata.ErrDataLost},
		{name: "database lost", in: used, data: data(func(d *etcddata.Identity) { d.DB = false }), refuse: etcddata.ErrDataLost},
		{name: "database lost, intent not yet used", in: &found, data: data(func(d *etcddata.Identity) { d.DB = false }), refuse: etcddata.ErrDataLost},
		{name: "intent for another cluster", in: with(func(in *etcddata.Intent) { in.Cluster = "test" }), refuse: ErrOtherCluster},
		{name: "data of another cluster", in: used, data: data(func(d *etcddata.Identity) { d.ClusterID++ }), refuse: ErrOtherCluster},
		{name: "intent for another member", in: with(func(in *etcddata.Intent) { in.Member = "m2" }), refuse: etcddata.ErrOtherMember},
		{name: "data of another member by id", in: used, data: data(func(d *etcddata.Identity) { d.MemberID++ }), refuse: etcddata.ErrOtherMember},
		{name: "data of another member by name", in: used, data: data(func(d *etcddata.Identity) { d.Name = "m2" }), refuse: etcddata.ErrOtherMember},
		{name: "copied data, no intent", data: data(func(d *etcddata.Identity) { d.Name = "m2" }), refuse: etcddata.ErrOtherMember},
		{name: "intent with another address", in: with(func(in *etcddata.Intent) { in.Peers = []etcddata.Peer{{Name: "m1", URL: "https://10.0.0.7:2380"}} }), refuse: etcddata.ErrOtherMember},
		{name: "removed, says the intent", in: with(func(in *etcddata.Intent) { *in = *used; in.State = etcddata.Removed }), data: whole, refuse: etcddata.ErrRemoved},
		{name: "removed, says the intent, and cleared", in: with(func(in *etcddata.Intent) { *in = *used; in.State = etcddata.Removed }), refuse: etcddata.ErrRemoved},
		{name: "removed, say the data", in: used, data: data(func(d *etcddata.Identity) { d.Removed = true }), refuse: etcddata.ErrRemoved},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p, err := decideStart(cfg, tt.in, tt.data)
			if tt.refuse != nil {
				var coded *exitcode.Error
				if !errors.Is(err, tt.refuse) || !errors.As(err, &coded) || coded.Code != exitcode.Refused || coded.Hint == "" {
					t.Fatalf("got %v, %+v; want a refusal with a way out: %v", err, coded, tt.refuse)
				}
				if errors.Is(err, etcddata.ErrDataLost) && !strings.Contains(coded.Hint, "hactl restore") {
					t.Errorf("the only master, or the last one, is told: %s", coded.Hint)
				}
				return
			}
			if err != nil || p.state != tt.state {
				t.Fatalf("got %+v, %v; want to start with %q", p, err, tt.state)
			}
			if p.clearLeftover != (tt.data.DB && !tt.data.WAL) {
				t.Errorf("clearLeftover is %v", p.clearLeftover)
			}
			if notes := strings.Join(p.notes, "; "); !strings.Contains(notes, tt.note) || tt.note == "" && notes != "" {
				t.Errorf("notes %q, want %q", notes, tt.note)
			}
			if p.memberID == 0 || p.clusterID == 0 {
				t.Error("the ids are not known before")
			}
		})
	}
}

// foundingFault returns with which intent and data a machine wrongly creates a cluster or starts
// without its log, and "" if there are none. mistake may change what the machine knows first.
func foundingFault(mistake func(*etcddata.Intent, *etcddata.Identity)) string {
	cfg := etcdconf.Config{Name: "m1", Cluster: "prod", PeerURL: "https://10.0.0.1:2380"}
	bools := []bool{false, true}
	for _, action := range []etcddata.Action{"", etcddata.Create, etcddata.Join} {
		for _, state := range []etcddata.State{etcddata.Pending, etcddata.Used, etcddata.Removed} {
			for _, log := range bools {
				for _, db := range bools {
					var in *etcddata.Intent
					if action != "" {
						i := etcddata.NewIntent("prod", "m1", []etcddata.Peer{{Name: "m1", URL: cfg.PeerURL}})
						i.Action, i.State, i.MemberID, i.ClusterID = action, state, "1", "2"
						in = &i
					}
					d := etcddata.Identity{WAL: log, DB: db, MemberID: 1, ClusterID: 2}
					if in != nil {
						mistake(in, &d)
					}
					p, err := decideStart(cfg, in, d)
					founds := err == nil && p.state == embed.ClusterStateFlagNew
					may := action == etcddata.Create && state == etcddata.Pending && !log
					if founds != may {
						return fmt.Sprintf("intent %q %q, log %v, database %v: founds %v, may %v (%v)", action, state, log, db, founds, may, err)
					}
					starts := err == nil
					if starts && !log && state != etcddata.Pending {
						return fmt.Sprintf("intent %q %q: starts without a log", action, state)
					}
				}
			}
		}
	}
	return ""
}

// Only one combination of intent and data may create a cluster.
func TestOnlyAPendingIntentFounds(t *testing.T) {
	if fault := foundingFault(func(*etcddata.Intent, *etcddata.Identity) {}); fault != "" {
		t.Error(fault)
	}
	for what, mistake := range map[string]func(*etcddata.Intent, *etcddata.Identity){
		"a machine that lost its data is a new one": func(in *etcddata.Intent, _ *etcddata.Identity) {
			if in.State == etcddata.Used {
				in.State = etcddata.Pending
			}
		},
		"a removed member starts again": func(in *etcddata.Intent, _ *etcddata.Identity) {
			if in.State == etcddata.Removed {
				in.State = etcddata.Pending
			}
		},
		"a machine that should join creates a cluster": func(in *etcddata.Intent, _ *etcddata.Identity) { in.Action = etcddata.Create },
		"an existing log is overlooked":                func(_ *etcddata.Intent, d *etcddata.Identity) { d.WAL = false },
	} {
		if foundingFault(mistake) == "" {
			t.Errorf("no fault is found if %s", what)
		}
	}
}

// A member that returns after many writes cannot announce itself at first. It does not try that without end.
func TestAReturningMemberIsPatient(t *testing.T) {
	t.Parallel()
	m := membertest.NewMaster(t, "m1")
	p := membertest.StartProcess(t, m, nil)
	m.WaitServing()
	cl := m.Client()
	var clients errgroup.Group
	clients.SetLimit(100)
	for i := range 6000 { // etcd refuses everything while there are more than 5,000 entries to apply
		clients.Go(func() error {
			_, err := cl.Put(t.Context(), fmt.Sprint(i%100), "v")
			return err
		})
	}
	must.Do(t, clients.Wait())
	must.Do(t, p.Cmd.Process.Kill())
	<-p.Done
	p = membertest.RunProcess(t, m)
	m.WaitServing()
	var last time.Time
	for line := range strings.Lines(p.Log()) {
		if !strings.Contains(line, "too many requests") {
			continue
		}
		text, _, _ := strings.Cut(strings.TrimPrefix(line, "time="), " ")
		at := must.Get(time.Parse(time.RFC3339Nano, text))(t)
		if pause := at.Sub(last); pause < etcdlog.UnannouncedEvery/2 {
			t.Fatalf("it logged the same refusal again after %v", pause)
		}
		last = at
	}
}
