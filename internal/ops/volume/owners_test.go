package volume

import (
	"errors"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/volumes"
)

func TestAnOwnerGoesBackWithItsSet(t *testing.T) {
	claims := []string{"shop/1", "shop/2", "shop/3"}
	db := volumes.Owner{Ref: &metav1.OwnerReference{Kind: "Cluster", Name: "db", UID: "db"}, Namespace: "shop", Claims: claims}
	own := &volumes.OwnerStatus{UID: "db", Claims: claims}
	for name, c := range map[string]struct {
		sets               string // of each volume: a letter, or "-" for one that stays
		optedOut, copies   string
		stored             *volumes.OwnerStatus
		unlisted           string
		refusal            error
		wantSet, wantState string // whether the status is written; of the first volume
		note               string
	}{
		"one set":                {sets: "aaa", stored: own, wantSet: "yes", wantState: planned},
		"a claim has opted out":  {sets: "aa-", optedOut: "shop/3", stored: own, wantState: planned, note: "does not get the status"},
		"a volume stays":         {sets: "aa-", stored: own, wantState: planned},
		"two sets":               {sets: "aab", stored: own, wantState: planned},
		"nothing is stored":      {sets: "aaa", wantState: planned, note: "does not get the status"},
		"a former resource's":    {sets: "aaa", stored: &volumes.OwnerStatus{UID: "old", Claims: claims}, wantState: planned, note: "does not get"},
		"it had other claims":    {sets: "aaa", stored: &volumes.OwnerStatus{UID: "db", Claims: claims[1:]}, wantState: planned, note: "does not get"},
		"the node does not say":  {sets: "aaa", unlisted: "timeout", wantState: failed, note: "--copies latest"},
		"the API refuses":        {sets: "aaa", stored: own, refusal: errors.New("no"), wantSet: "yes", wantState: failed, note: "--copies latest"},
		"the user does not mind": {sets: "aaa", stored: own, refusal: errors.New("no"), copies: Latest, wantSet: "yes", wantState: planned, note: "does not get"},
	} {
		plan := []*Step{{Claim: "shop/other", State: planned, request: volumes.Request{Set: "z"}}}
		for i, set := range c.sets {
			plan = append(plan, &Step{Claim: claims[i], State: planned, request: volumes.Request{Set: strings.Trim(string(set), "-")}})
		}
		written := ""
		for _, set := range (cluster{optedOut: map[string]bool{c.optedOut: true}}).ownedSets([]volumes.Owner{db}, plan) {
			if r := set.list.request; !r.List || r.Set != "a" || plan[1].request.List {
				t.Errorf("%s: the node is asked for %+v", name, r)
			}
			set.list.listing.Owner, set.list.Why = c.stored, c.unlisted
			set.rewind(Options{Copies: c.copies}, func(*volumes.OwnerStatus) error { written = "yes"; return c.refusal })
		}
		notes := strings.Join(Notes(plan), "\n")
		if written != c.wantSet || plan[1].State != c.wantState || !strings.Contains(notes, c.note) || (notes == "") != (c.note == "") {
			t.Errorf("%s: written: %q; the first volume is %s; notes: %s", name, written, plan[1].State, notes)
		}
		if wentBack := written != "" && c.refusal == nil; (plan[1].Owner == "Cluster shop/db") != wentBack || plan[0].Owner != "" {
			t.Errorf("%s: the owners are %q and %q", name, plan[1].Owner, plan[0].Owner)
		}
	}
}
