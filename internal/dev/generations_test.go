package dev

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/test/must"
)

// Data are only given up if they are certainly of a cluster that a restored one replaced.
func TestWhoJoins(t *testing.T) {
	founded := etcddata.Generation{Number: 1, ClusterID: "a", Cause: etcddata.Founding}
	restored := etcddata.Generation{Number: 2, ClusterID: "b", Cause: etcddata.Restoring, Ancestors: []string{"a"}, Began: time.Unix(2, 0)}
	arrived := etcddata.Generation{Number: 1, ClusterID: "b", Cause: etcddata.Founding}
	recovered := etcddata.Generation{Number: 3, ClusterID: "c", Cause: etcddata.Recovering, Ancestors: []string{"a", "b"}}
	foreign := etcddata.Generation{Number: 1, ClusterID: "x", Cause: etcddata.Founding}
	apart := etcddata.Generation{Number: 2, ClusterID: "d", Cause: etcddata.Restoring, Ancestors: []string{"a"}, Began: time.Unix(3, 0)}
	type members = map[string]etcddata.Generation
	for _, tt := range []struct {
		what  string
		all   members
		joins []string
		wrong bool
	}{
		{"a new folder", members{}, nil, false},
		{"founded", members{"m1": founded, "m2": founded, "m3": founded}, nil, false},
		{"still being founded", members{"m1": founded}, nil, false},
		{"restored as a new folder", members{"m1": restored}, []string{"m2", "m3"}, false},
		{"one restored", members{"m1": restored, "m2": founded, "m3": founded}, []string{"m2", "m3"}, false},
		{"another one restored", members{"m1": founded, "m2": restored}, []string{"m1", "m3"}, false},
		{"one has joined", members{"m1": arrived, "m2": restored, "m3": founded}, []string{"m3"}, false},
		{"all have joined", members{"m1": restored, "m2": restored, "m3": arrived}, nil, false},
		{"recovered: the agents do it", members{"m1": restored, "m2": restored, "m3": recovered}, nil, false},
		{"recovered, and one folder is new", members{"m1": restored, "m3": recovered}, []string{"m2"}, false},
		{"of another cluster", members{"m1": restored, "m2": founded, "m3": foreign}, nil, true},
		{"two restored, each alone", members{"m1": restored, "m2": apart, "m3": founded}, nil, true},
	} {
		j, err := whoJoins([]string{"m1", "m2", "m3"}, nil, tt.all)
		slices.Sort(j.joins)
		if !slices.Equal(j.joins, tt.joins) || (err != nil) != tt.wrong {
			t.Errorf("%s: %v, %v, want %v", tt.what, j.joins, err, tt.joins)
		}
	}
}

// Masters that have lost their whole directories do not create the cluster again beside the others. They
// join these, or wait for the user if too few are left.
func TestNobodyFoundsTheClusterTwice(t *testing.T) {
	for _, tt := range []struct{ gone, joins, lost []string }{
		{gone: []string{"m2"}, joins: []string{"m2"}},
		{gone: []string{"m1", "m2"}, lost: []string{"m1", "m2"}},
		{gone: []string{"m1", "m2", "m3"}},
	} {
		f, cfg := prepared(t)
		for _, name := range f.MasterNames() {
			wasMember(t, f, name)
		}
		for _, name := range tt.gone {
			must.Do(t, os.RemoveAll(f.Layout(name).Root))
		}
		token := must.Get(f.token())(t)
		who, err := f.prepare(t.Context(), f.Hosts(), cfg)
		if now, terr := f.token(); terr != nil || len(tt.gone) < 3 && now != token {
			t.Errorf("%v gone: the token has changed, %v", tt.gone, terr)
		}
		if err != nil || !slices.Equal(who.joins, tt.joins) || !slices.Equal(who.lost, tt.lost) {
			t.Errorf("%v gone: %+v, %v", tt.gone, who, err)
		}
		for _, name := range tt.gone {
			in, err := etcddata.ReadIntent(f.Layout(name).State())
			switch {
			case len(tt.joins) > 0 && !errors.Is(err, fs.ErrNotExist):
				t.Errorf("%v gone: %s has the intent %+v before it joins", tt.gone, name, in)
			case len(tt.lost) > 0 && (err != nil || in.State != etcddata.Used || in.ClusterID != "a"):
				t.Errorf("%v gone: %s has the intent %+v, %v", tt.gone, name, in, err)
			case len(tt.gone) == 3 && !errors.Is(err, fs.ErrNotExist):
				t.Errorf("a new cluster: %s has the intent %+v, %v", name, in, err)
			}
		}
	}
}

// A master that was about to join when dev up was interrupted has lost nothing, even if the first
// one is the only member.
func TestWhichMastersRunBootstrap(t *testing.T) {
	cutOff := func(t *testing.T, f *Directory, name string) {
		const text = `{"version": 1, "command": "bootstrap", "steps": [{"name": "intent", "state": "begun"}]}`
		must.WriteFile(t, journal.File(f.Layout(name)), text)
	}
	noIntent := func(t *testing.T, f *Directory, name string) {
		must.Do(t, os.Remove(etcddata.IntentFile(f.Layout(name).State())))
	}
	type change = func(*testing.T, *Directory, string)
	for _, c := range []struct {
		what       string
		m1, others []change
		founded    bool
		want       []string
	}{
		{what: "a release's, never started", founded: true},
		{what: "a release's, stopped", m1: []change{wasMember}, others: []change{wasMember}, founded: true},
		{what: "a release's, half prepared", others: []change{noIntent}, want: []string{"m1", "m2", "m3"}},
		{what: "interrupted before the others joined", m1: []change{wasMember}, others: []change{noIntent, cutOff}, founded: true, want: []string{"m2", "m3"}},
		{what: "interrupted on a member", m1: []change{wasMember, cutOff}, others: []change{wasMember}, founded: true, want: []string{"m1"}},
	} {
		f, cfg := prepared(t)
		for name, changes := range map[string][]change{"m1": c.m1, "m2": c.others, "m3": c.others} {
			for _, change := range changes {
				change(t, f, name)
			}
		}
		who, err := f.prepare(t.Context(), f.Hosts(), cfg)
		if got := slices.Sorted(maps.Keys(f.setUps(who))); err != nil || len(who.lost) > 0 || f.hasCluster() != c.founded || !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v; founded: %v; %+v, %v", c.what, got, c.want, f.hasCluster(), who, err)
		}
	}
}

// A running master is not touched, and neither is one whose restore was undone.
func TestWhoMustNotJoin(t *testing.T) {
	f, cfg := prepared(t)
	old := etcddata.Generation{Number: 1, ClusterID: "a", Cause: etcddata.Founding}
	restored := etcddata.Generation{Number: 2, ClusterID: "b", Cause: etcddata.Restoring, Ancestors: []string{"a"}}
	makeMember(t, f, "m1", restored)
	makeMember(t, f, "m2", old)
	makeMember(t, f, "m3", old)
	refused := func(stopped []string, want string) {
		t.Helper()
		_, err := f.prepare(t.Context(), stopped, cfg)
		if exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	refused([]string{"m1", "m2"}, "m3 must join the restored cluster")
	if who, err := f.prepare(t.Context(), f.Hosts(), cfg); err != nil || !slices.Equal(who.joins, []string{"m2", "m3"}) {
		t.Errorf("%+v, %v", who, err)
	}

	makeMember(t, f, "m2", restored)
	makeMember(t, f, "m2", old)
	must.Do(t, restored.Save(f.Layout("m2").State()))
	refused(f.Hosts(), "m2 was rolled back, but m1 was not")
}

// Keys that were rotated after the backup give way to the restored ones.
func TestKeysOfBeforeTheRestore(t *testing.T) {
	f, cfg := prepared(t)
	secrets := must.Get(f.secrets(f.clusterConfig(""), joining{in: []string{"m1"}}))(t)
	const rotated = "etc/kubernetes/encryption.yaml"
	file := f.Layout("m2").Under(rotated)
	text := must.Get(os.ReadFile(file))(t)
	must.WriteFile(t, file, strings.Replace(string(text), "key1", "key2", 1))
	var said strings.Builder
	cfg.Progress = &said
	must.Do(t, f.prepareMaster(t.Context(), f.clusterConfig(cfg.Programs.KubeBin), "m2", secrets, true, cfg))
	if now, err := os.ReadFile(file); err != nil || string(now) != string(text) {
		t.Errorf("%v, %s", err, now)
	}
	kept, _ := filepath.Glob(f.Layout("m2").PKI() + ".before-restore-*/encryption.yaml")
	if len(kept) != 1 || !strings.Contains(said.String(), filepath.Dir(kept[0])) {
		t.Errorf("kept in %v, said %q", kept, said.String())
	}
}

// In a directory that was restored, a master that has lost its files joins the others. It does not
// restore the old backup once more beside them.
func TestEmptyMasterJoinsTheRestored(t *testing.T) {
	f, cfg := prepared(t)
	f.Info.Restored = &Restored{Backup: "backup-1", Cluster: "prod", ServiceCIDR: "10.96.0.0/16", ClusterCIDR: "10.244.0.0/16"}
	for _, name := range []string{"m2", "m3"} {
		makeMember(t, f, name, etcddata.Generation{Number: 2, ClusterID: "b", Cause: etcddata.Restoring})
	}
	must.Do(t, os.RemoveAll(f.Layout("m1").State()))
	if who, err := f.prepare(t.Context(), f.Hosts(), cfg); err != nil || !slices.Equal(who.joins, []string{"m1"}) {
		t.Errorf("%+v, %v; want m1 to join", who, err)
	}
}

// wasMember records that a master was a member. It has no data.
func wasMember(t *testing.T, f *Directory, name string) {
	t.Helper()
	l := f.Layout(name)
	in := must.Get(etcddata.ReadIntent(l.State()))(t)
	in.State, in.MemberID, in.ClusterID = etcddata.Used, "1", "a"
	must.Do(t, errors.Join(os.Remove(etcddata.IntentFile(l.State())), etcddata.WriteIntent(l.State(), l.EtcdData(), in)))
}

// makeMember records that a master is a member of g.
func makeMember(t *testing.T, f *Directory, name string, g etcddata.Generation) {
	t.Helper()
	l := f.Layout(name)
	in := etcddata.NewIntent(f.clusterConfig("").Name, name, []etcddata.Peer{{Name: name, URL: "https://127.0.0.1:2380"}})
	in.State, in.MemberID, in.ClusterID = etcddata.Used, "1", g.ClusterID
	must.Do(t, errors.Join(os.RemoveAll(etcddata.IntentFile(l.State())), etcddata.WriteIntent(l.State(), l.EtcdData(), in), g.Save(l.State())))
}

// Without this, the user would wait for a cluster that cannot work.
func TestLostDataAreReportedAtOnce(t *testing.T) {
	for lost, want := range []string{"", "", "m1, m2: etcd's data is lost, and the cluster cannot work without it\ntry: Ctrl-C; hactl dev recover --dir ", "m1, m2, m3: etcd's data is lost"} {
		f, _ := prepared(t)
		for _, name := range f.MasterNames()[:lost] {
			wasMember(t, f, name)
		}
		var said, recovered strings.Builder
		f.warnOfLostData(joining{}, &said)
		if got := said.String(); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%d lost: %q, want %q", lost, got, want)
		}
		if strings.Contains(said.String(), "purge") {
			t.Errorf("it suggests to delete the backups, too: %q", said.String())
		}
		f.warnOfLostData(joining{to: etcddata.Generation{Cause: etcddata.Recovering}}, &recovered)
		if recovered.Len() > 0 {
			t.Errorf("a recovered cluster: %q", recovered.String())
		}
	}
}

// A restored cluster begins with one member, which lets the others join. Once they have joined, it needs
// them.
func TestQuorate(t *testing.T) {
	held := func(id string, index uint64, voters ...string) etcddata.DataStatus {
		return etcddata.DataStatus{State: etcddata.DataIntact, MemberID: id, Term: 2, Index: index, Voters: voters}
	}
	for what, c := range map[string]struct {
		held []etcddata.DataStatus
		want bool
	}{
		"restored a moment ago":        {[]etcddata.DataStatus{held("a", 5, "a")}, true},
		"one of three":                 {[]etcddata.DataStatus{held("a", 9, "a", "b", "c")}, false},
		"two of three":                 {[]etcddata.DataStatus{held("a", 9, "a", "b", "c"), held("b", 8, "a", "b", "c")}, true},
		"one of two, and a former one": {[]etcddata.DataStatus{held("a", 9, "a", "b"), held("c", 8, "a", "b", "c")}, false},
		"damaged":                      {[]etcddata.DataStatus{held("a", 9, "a", "b", "c"), {State: etcddata.DataDamaged, MemberID: "b"}}, false},
		"nothing":                      {nil, true},
	} {
		if got := quorate(c.held); got != c.want {
			t.Errorf("%s: %v", what, got)
		}
	}
}
