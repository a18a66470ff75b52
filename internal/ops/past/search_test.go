package past

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/kube/stored"
)

// A deletion is followed by 9 MiB of changes to one object.
func TestOldVersionsTakeNoRoom(t *testing.T) {
	s := story{shop[0], shop[1], {"configmaps/shop/settings", ""}}
	for i := range 72 {
		s = append(s, write{"configmaps/shop/big", object("ConfigMap", "b", "", fmt.Sprintf(`, "data": {"n": "%d", "x": %q}`, i, strings.Repeat("x", 128<<10)))})
	}
	for _, p := range []part{{compacted: 2, revision: 2, chainEnd: 75}, {compacted: 2, revision: 75}} {
		a, _ := s.archive(t, p)
		changes, most := 0, int64(0)
		_, err := a.History(t.Context(), Query{}, func(e Event) error {
			if most = max(most, a.values.size); e.Change == "changed" && e.Note == "" {
				changes++
			}
			return nil
		})
		if err != nil || changes != 71 || most > 5<<20 {
			t.Errorf("%+v: %d changes in %d bytes, %v", p, changes, most, err)
		}
		if got := beforeDeletion(t, s, "cm/settings", p); got != "c1 2 red stale=false" {
			t.Errorf("%+v: %s", p, got)
		}
	}
}

func TestAMistypedNameReadsFewBackups(t *testing.T) {
	s := slices.Repeat(story{shop[0]}, 48)
	for name, life := range map[string][2]int{"oldest": {0, 1}, "lasting": {10, 25}, "brief": {20, 21}} {
		s[life[0]], s[life[1]] = write{"namespaces/" + name, object("Namespace", name, "", "")}, write{"namespaces/" + name, ""}
	}
	var parts []part
	for n := range int64(48) {
		parts = append(parts, part{compacted: n + 1, revision: n + 1, chainEnd: min(n+2, 48), live: n == 47})
	}
	a, said := s.archive(t, parts...)
	for _, c := range []struct {
		name     string
		all      bool
		revision int64
	}{{"typo", false, 0}, {"brief", false, 0}, {"brief", true, 21}, {"lasting", false, 25}, {"oldest", false, 1}} {
		said.Reset()
		a.cfg.AllBackups = c.all
		found, err := a.BeforeDeletion(t.Context(), stored.Selector{Type: "ns", Name: c.name}, "")
		if c.revision > 0 && (err != nil || found.Revision != c.revision || found.Stale) {
			t.Errorf("%+v: %+v, %v", c, found, err)
		}
		if c.revision == 0 && (err == nil || strings.Count(said.String(), "reading") != 8 || !strings.Contains(said.String(), "--all-backups")) {
			t.Errorf("%+v: %v\n%s", c, err, said)
		}
	}
}

func TestTheNamesInADefinitionAreKnown(t *testing.T) {
	definition := write{"apiextensions.k8s.io/customresourcedefinitions/mice.example.com",
		object("CustomResourceDefinition", "d", `, "name": "mice.example.com"`, `, "spec": {"names": {"kind": "Mouse", "shortNames": ["ms"]}}`)}
	s := story{shop[0], definition, {"example.com/mice/shop/a", object("Mouse", "m1", "", "")}, definition, {"example.com/mice/shop/a", ""}, {definition.key, ""}}
	for _, p := range []part{{compacted: 4, revision: 6}, {compacted: 1, revision: 1, chainEnd: 6}} {
		for word, known := range map[string]bool{"ms": true, "mouse.example": true, "muose": false} {
			a, _ := s.archive(t, p)
			sel, events := stored.Selector{Type: word, Name: "a"}, 0
			_, undelete := a.BeforeDeletion(t.Context(), sel, "")
			_, at := a.At(t.Context(), sel, "", chain.Moment{Revision: 4})
			_, _, get := a.Get(t.Context(), sel, chain.Moment{Revision: 4}, false)
			_, history := a.History(t.Context(), Query{Selector: sel}, func(Event) error { events++; return nil })
			for i, err := range []error{undelete, at, get, history} {
				if (err == nil) != known || (events > 0) != known || !known && !strings.Contains(err.Error(), `the type "muose" is unknown`) {
					t.Errorf("%+v, %s, question %d: %d events, %v", p, word, i, events, err)
				}
			}
		}
	}
}

func TestAReleaseIsFoundAsBeforeItsUninstall(t *testing.T) {
	for owner, want := range map[string]int64{"helm": 3, "other": 5} {
		release := func(status string) write {
			return write{"configmaps/shop/release", object("ConfigMap", "r", fmt.Sprintf(`, "labels": {"owner": %q, "status": %q}`, owner, status), "")}
		}
		s := story{shop[0], release("pending-install"), release("deployed"), release("uninstalling"), release("uninstalling"), {"configmaps/shop/release", ""}}
		a, _ := s.archive(t, part{compacted: 1, revision: 6})
		sel := stored.Selector{Type: "cm", Name: "release"}
		if found, err := a.At(t.Context(), sel, "", chain.Moment{Revision: 5}); err != nil || found.Target.Revision != want {
			t.Errorf("%s, at a revision: %+v, %v", owner, found, err)
		}
		if found, err := a.BeforeDeletion(t.Context(), sel, ""); err != nil || found.Target.Revision != want {
			t.Errorf("%s: %+v, %v", owner, found, err)
		}
		if got, _, err := a.Get(t.Context(), sel, chain.Moment{Revision: 5}, false); !strings.Contains(fmt.Sprint(got), "uninstalling") {
			t.Errorf("get does not print what was stored: %v, %v", got, err)
		}
	}
}
