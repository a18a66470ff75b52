package etcddata

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

// The records in etcd of a cluster that was restored, and then recovered.
func TestGenerationsAreCounted(t *testing.T) {
	record := func(revision int64, g Generation) *mvccpb.KeyValue {
		text := must.Get(json.Marshal(g))(t)
		return &mvccpb.KeyValue{Key: []byte(layout.KeyGenerations + g.ClusterID), Value: text, ModRevision: revision}
	}
	restored := record(20, Generation{ClusterID: "b", Cause: Restoring, From: "prod", Ancestors: []string{"a"}})
	recovered := record(30, Generation{ClusterID: "c", Cause: Recovering, From: "m2", Ancestors: []string{"b"}})
	for _, tt := range []struct {
		name, id string
		records  []*mvccpb.KeyValue
		number   int
		by       Cause
		before   []string
	}{
		{"never restored", "a", nil, 1, Founding, nil},
		{"restored", "b", []*mvccpb.KeyValue{restored}, 2, Restoring, []string{"a"}},
		{"and recovered", "c", []*mvccpb.KeyValue{recovered, restored}, 3, Recovering, []string{"a", "b"}},
		{"restored by another tool", "d", []*mvccpb.KeyValue{restored, recovered}, 4, Founding, []string{"a", "b", "c"}},
		{"a damaged record", "d", []*mvccpb.KeyValue{restored, {Key: []byte(layout.KeyGenerations + "c"), ModRevision: 30}}, 4, Founding, []string{"a", "b", "c"}},
	} {
		if g := LatestGeneration(tt.id, tt.records); g.Number != tt.number || g.Cause != tt.by || g.ClusterID != tt.id || !slices.Equal(g.Ancestors, tt.before) {
			t.Errorf("%s: %+v", tt.name, g)
		}
	}
}

func TestWhoIsOvertaken(t *testing.T) {
	if fault := overtakenFault(func(*Generation) {}); fault != "" {
		t.Error(fault)
	}
	for what, mistake := range map[string]func(*Generation){
		"a generation does not know its ancestors":     func(g *Generation) { g.Ancestors = nil },
		"two restores of one backup count as the same": func(g *Generation) { g.Began = time.Time{} },
	} {
		if overtakenFault(mistake) == "" {
			t.Errorf("no fault is found if %s", what)
		}
	}
}

// overtakenFault returns the first case in which Overtaken gives a wrong answer, or "". mistake
// may change each generation first.
func overtakenFault(mistake func(*Generation)) string {
	day := func(n int) time.Time { return time.Date(2026, 12, n, 0, 0, 0, 0, time.UTC) }
	first := Generation{Number: 1, ClusterID: "a"}
	second := Generation{Number: 2, ClusterID: "b", Began: day(2), Ancestors: []string{"a"}}
	third := Generation{Number: 3, ClusterID: "c", Began: day(3), Ancestors: []string{"a", "b"}}
	early := Generation{Number: 3, ClusterID: "c", Began: day(1), Ancestors: []string{"a", "b"}} // the clock was wrong
	again := Generation{Number: 2, ClusterID: "d", Began: day(4), Ancestors: []string{"a"}}      // from a backup of the second generation, on empty machines
	for _, tt := range []struct {
		own  Generation
		seen []Generation
		by   string
	}{
		{first, nil, ""},
		{first, []Generation{first}, ""},
		{first, []Generation{second}, "b"},
		{first, []Generation{third, second}, "c"},
		{second, []Generation{second, first}, ""},
		{second, []Generation{early}, "c"},
		{early, []Generation{second}, ""},
		{second, []Generation{again}, "d"},
		{again, []Generation{second}, ""},
		{third, []Generation{again}, "d"},
		{Generation{}, []Generation{second}, ""},
	} {
		mistake(&tt.own)
		for i := range tt.seen {
			mistake(&tt.seen[i])
		}
		if g, _ := Overtaken(tt.own, tt.seen); g.ClusterID != tt.by {
			return fmt.Sprintf("%+v beside %+v is overtaken by %q, want %q", tt.own, tt.seen, g.ClusterID, tt.by)
		}
	}
	return ""
}

// The file is used only for the cluster for which it was written.
func TestReadGeneration(t *testing.T) {
	dir := t.TempDir()
	if _, err := ReadGeneration(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without a member: %v", err)
	}
	in := NewIntent("prod", "m1", []Peer{{"m1", "https://127.0.0.1:2380"}})
	must.Do(t, in.Advance(dir, Used, 1, 0xa))
	if g, err := ReadGeneration(dir); err != nil || g.Number != 1 || g.ClusterID != "a" || g.Cause != Founding {
		t.Errorf("a cluster of before: %+v, %v", g, err)
	}
	must.Do(t, (Generation{Number: 4, ClusterID: "d"}).Save(dir))
	if g, err := ReadGeneration(dir); err != nil || g.Number != 1 {
		t.Errorf("the file of another cluster: %+v, %v", g, err)
	}
	must.Do(t, in.Advance(dir, Used, 1, 0xd))
	if g, err := ReadGeneration(dir); err != nil || g.Number != 4 {
		t.Errorf("its own: %+v, %v", g, err)
	}
}
