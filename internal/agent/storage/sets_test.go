package storage

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/volumes"
)

// spread returns a view with a volume of the namespace shop on each of these nodes.
func spread(nodes ...string) *view {
	w, _ := oneVolume(corev1.VolumeBound)
	w.Backup.To, w.volumes = "dir:///share", nil
	for i, node := range nodes {
		_, v := oneVolume(corev1.VolumeBound)
		v.Name, v.Spec.ClaimRef.Name, v.Annotations[volumes.SelectedNode] = fmt.Sprint(i), fmt.Sprint("db-", i), node
		w.volumes = append(w.volumes, v)
	}
	return w
}

func TestARoundBeginsEachPeriod(t *testing.T) {
	if rounds := spread("w1", "w1").rounds(); len(rounds) > 0 {
		t.Errorf("on one node: %v", rounds)
	}
	w, ids := spread("w2", "w1", "w1"), map[string]int{}
	for range 60 {
		specs := w.specs()
		r := specs["w1"].Rounds["shop"]
		if r.ID != specs["w2"].Rounds["shop"].ID || !slices.Equal(r.Nodes, []string{"w1", "w2"}) {
			t.Fatalf("%+v", specs)
		}
		ids[r.ID]++
		w.now = w.now.Add(time.Minute)
	}
	if len(ids) < 4 || len(ids) > 5 {
		t.Errorf("the rounds of an hour: %v", ids)
	}
	clear(ids)
	for range 15 * 6 { // as with a build server's volumes
		w.volumes[2].CreationTimestamp.Time, w.now = w.now, w.now.Add(10*time.Second)
		w.volumes = append(w.volumes, new(*w.volumes[2]))
		ids[w.rounds()["shop"].ID]++
	}
	if len(ids) < extraRounds || len(ids) > extraRounds+2 {
		t.Errorf("the rounds of a period with a new volume every ten seconds: %v", ids)
	}
}

func TestStatusSaysIfTheLatestCopiesAreNoSet(t *testing.T) {
	ago := func(minutes time.Duration, set, former string) volumes.State {
		return volumes.State{Copied: time.Now().Add(-minutes * time.Minute), Set: set, FormerSet: former}
	}
	for name, c := range map[string]struct {
		first, second volumes.State
		warns         bool
	}{
		"a set":                     {ago(10, "b", "a"), ago(10, "b", "a"), false},
		"a new volume":              {ago(10, "b", "a"), volumes.State{}, false},
		"an upload is under way":    {ago(1, "b", "a"), ago(16, "a", ""), false},
		"that upload does not end":  {ago(10, "b", "a"), ago(25, "a", ""), true},
		"a node has missed two":     {ago(1, "c", "b"), ago(31, "a", ""), true},
		"the nodes have not met":    {ago(1, "b", "a"), ago(2, "c", "a"), true},
		"an earlier release's work": {ago(1, "", ""), ago(4, "", ""), true},
	} {
		w := spread("w1", "w2")
		w.reports["w1"], w.reports["w2"] = volumes.Report{Volumes: map[string]volumes.State{"0": c.first}}, volumes.Report{Volumes: map[string]volumes.State{"1": c.second}}
		if got := w.apart(); (len(got) == 1 && got[0].Claim == "shop/db-1") != c.warns || len(got) > 0 && !slices.Contains(w.summary().Problems, got[0]) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestAStatusThatDoesNotFitCostsNoOtherItsPlace(t *testing.T) {
	small, huge := &volumes.OwnerStatus{Status: []byte("{}")}, &volumes.OwnerStatus{Status: make([]byte, ownerBytes)}
	entries := []volumes.Entry{{Name: "1", Claim: "a/huge", Copy: true}, {Name: "2", Claim: "b/db", Copy: true}, {Name: "3", Claim: "b/cache"}}
	specs := map[string]volumes.Spec{"w1": {Volumes: entries}, "w2": {}}
	err := addOwners(specs, map[string]*volumes.OwnerStatus{"a/huge": huge, "b/db": small, "b/cache": small})
	if got := specs["w1"].Owners; len(got) != 1 || got["2"] != small || specs["w2"].Owners != nil {
		t.Errorf("the nodes are told %+v", specs)
	}
	if err == nil || !strings.Contains(err.Error(), "a/huge") {
		t.Errorf("status would say %v", err)
	}
}
