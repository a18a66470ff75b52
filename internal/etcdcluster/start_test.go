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
)

func TestDecideStart(t *testing.T) {
	cfg := Config{
		Name: "m1", Cluster: "prod", DataDir: "/data", StateDir: "/state",
		ClientURL: "https://10.0.0.1:2379", PeerURL: "https://10.0.0.1:2380",
	}
	peers := []Peer{{"m1", cfg.PeerURL}, {"m2", "https://10.0.0.2:2380"}, {"m3", "https://10.0.0.3:2380"}}
	found := NewIntent("prod", "m1", peers)
	id, clusterID, err := found.ids()
	if err != nil {
		t.Fatal(err)
	}
	with := func(f func(*Intent)) *Intent {
		in := found
		f(&in)
		return &in
	}
	used := with(func(in *Intent) { in.State, in.MemberID, in.ClusterID = Used, idString(id), idString(clusterID) })
	join := with(func(in *Intent) { in.Action, in.MemberID, in.ClusterID = Join, "aa", "cc" })
	whole := dataState{wal: true, db: true, memberID: id, clusterID: clusterID, name: "m1", peerURLs: []string{cfg.PeerURL}}
	data := func(f func(*dataState)) dataState {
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
		in     *Intent
		data   dataState
		refuse error
		state  string
		note   string // expected in startPlan.notes
	}{
		{name: "told to create a cluster, empty", in: &found, state: fresh},
		{name: "told to join, empty", in: join, state: exist},
		{name: "restart", in: used, data: whole, state: exist},
		{name: "restart before the intent was recorded as used", in: &found, data: whole, state: exist},
		{name: "restart, and the database does not know its name yet", in: used, data: data(func(d *dataState) { d.name, d.peerURLs = "", nil }), state: exist},
		{name: "data without an intent are adopted", data: whole, state: exist, note: "adopted"},
		{name: "moved to another address", in: used, data: data(func(d *dataState) { d.peerURLs = []string{"https://10.0.0.9:2380"} }), state: exist, note: "10.0.0.9"},
		{name: "first start interrupted before the log", in: &found, data: dataState{db: true}, state: fresh},

		{name: "never told anything", refuse: ErrNoIntent},
		{name: "data lost", in: used, refuse: ErrDataLost},
		{name: "data lost after joining", in: with(func(in *Intent) { *in = *join; in.State = Used }), refuse: ErrDataLost},
		{name: "log lost", in: used, data: dataState{db: true}, refuse: ErrDataLost},
		{name: "log lost, no intent", data: dataState{db: true}, refuse: ErrDataLost},
		{name: "database lost", in: used, data: data(func(d *dataState) { d.db = false }), refuse: ErrDataLost},
		{name: "database lost, intent not yet used", in: &found, data: data(func(d *dataState) { d.db = false }), refuse: ErrDataLost},
		{name: "intent for another cluster", in: with(func(in *Intent) { in.Cluster = "test" }), refuse: ErrOtherCluster},
		{name: "data of another cluster", in: used, data: data(func(d *dataState) { d.clusterID++ }), refuse: ErrOtherCluster},
		{name: "intent for another member", in: with(func(in *Intent) { in.Member = "m2" }), refuse: ErrOtherMember},
		{name: "data of another member by id", in: used, data: data(func(d *dataState) { d.memberID++ }), refuse: ErrOtherMember},
		{name: "data of another member by name", in: used, data: data(func(d *dataState) { d.name = "m2" }), refuse: ErrOtherMember},
		{name: "copied data, no intent", data: data(func(d *dataState) { d.name = "m2" }), refuse: ErrOtherMember},
		{name: "intent with another address", in: with(func(in *Intent) { in.Peers = []Peer{{"m1", "https://10.0.0.7:2380"}} }), refuse: ErrOtherMember},
		{name: "removed, says the intent", in: with(func(in *Intent) { *in = *used; in.State = Removed }), data: whole, refuse: ErrRemoved},
		{name: "removed, says the intent, and cleared", in: with(func(in *Intent) { *in = *used; in.State = Removed }), refuse: ErrRemoved},
		{name: "removed, say the data", in: used, data: data(func(d *dataState) { d.removed = true }), refuse: ErrRemoved},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p, err := decideStart(cfg, tt.in, tt.data)
			if tt.refuse != nil {
				var coded *exitcode.Error
				if !errors.Is(err, tt.refuse) || !errors.As(err, &coded) || coded.Code != exitcode.Refused || coded.Hint == "" {
					t.Fatalf("got %v, %+v; want a refusal with a way out: %v", err, coded, tt.refuse)
				}
				if errors.Is(err, ErrDataLost) && !strings.Contains(coded.Hint, "hactl restore") {
					t.Errorf("the only master, or the last one, is told: %s", coded.Hint)
				}
				return
			}
			if err != nil || p.state != tt.state {
				t.Fatalf("got %+v, %v; want to start with %q", p, err, tt.state)
			}
			if p.clearLeftover != (tt.data.db && !tt.data.wal) {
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
func foundingFault(mistake func(*Intent, *dataState)) string {
	cfg := Config{Name: "m1", Cluster: "prod", PeerURL: "https://10.0.0.1:2380"}
	bools := []bool{false, true}
	for _, action := range []Action{"", Create, Join} {
		for _, state := range []State{Pending, Used, Removed} {
			for _, log := range bools {
				for _, db := range bools {
					var in *Intent
					if action != "" {
						i := NewIntent("prod", "m1", []Peer{{"m1", cfg.PeerURL}})
						i.Action, i.State, i.MemberID, i.ClusterID = action, state, "1", "2"
						in = &i
					}
					d := dataState{wal: log, db: db, memberID: 1, clusterID: 2}
					if in != nil {
						mistake(in, &d)
					}
					p, err := decideStart(cfg, in, d)
					founds := err == nil && p.state == embed.ClusterStateFlagNew
					may := action == Create && state == Pending && !log
					if founds != may {
						return fmt.Sprintf("intent %q %q, log %v, database %v: founds %v, may %v (%v)", action, state, log, db, founds, may, err)
					}
					starts := err == nil
					if starts && !log && state != Pending {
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
	if fault := foundingFault(func(*Intent, *dataState) {}); fault != "" {
		t.Error(fault)
	}
	for what, mistake := range map[string]func(*Intent, *dataState){
		"a machine that lost its data is a new one": func(in *Intent, _ *dataState) {
			if in.State == Used {
				in.State = Pending
			}
		},
		"a removed member starts again": func(in *Intent, _ *dataState) {
			if in.State == Removed {
				in.State = Pending
			}
		},
		"a machine that should join creates a cluster": func(in *Intent, _ *dataState) { in.Action = Create },
		"an existing log is overlooked":                func(_ *Intent, d *dataState) { d.wal = false },
	} {
		if foundingFault(mistake) == "" {
			t.Errorf("no fault is found if %s", what)
		}
	}
}

// A member that returns after many writes cannot announce itself at first. It does not try that without end.
func TestAReturningMemberIsPatient(t *testing.T) {
	t.Parallel()
	m := newMaster(t, "m1")
	p := startMemberProcess(t, m, nil)
	m.waitServing()
	cl := m.client()
	var clients errgroup.Group
	clients.SetLimit(100)
	for i := range 6000 { // etcd refuses everything while there are more than 5,000 entries to apply
		clients.Go(func() error {
			_, err := cl.Put(t.Context(), fmt.Sprint(i%100), "v")
			return err
		})
	}
	if err := clients.Wait(); err != nil {
		t.Fatal(err)
	}
	if err := p.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	<-p.done
	p = runMemberProcess(t, m)
	m.waitServing()
	var last time.Time
	for line := range strings.Lines(p.log()) {
		if !strings.Contains(line, "too many requests") {
			continue
		}
		text, _, _ := strings.Cut(strings.TrimPrefix(line, "time="), " ")
		at, err := time.Parse(time.RFC3339Nano, text)
		if err != nil {
			t.Fatal(err)
		}
		if pause := at.Sub(last); pause < announcePause {
			t.Fatalf("it was refused, and tried again after %v", pause)
		}
		last = at
	}
}
