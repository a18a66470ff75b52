package plan

import (
	"fmt"
	"strings"
	"testing"
)

func TestAContextDoesNotSilentlyMeanAnotherCluster(t *testing.T) {
	anew := func(w *Input) { elsewhere(w); w.Backup, w.Cluster.Workers = nil, nil }
	rolledBack := func(w *Input) { w.Backup = &Backup{Cluster: "prod", CA: w.Machines["m1"].CA} }
	kubeadms := func(w *Input) {
		ca := w.Machines["w1"].CA
		byKubeadm(AdoptApply)(w)
		w.change(func(f *Facts) { f.CA = ca }, "m1", "m2", "m3")
	}
	const none, same, other = "no context", "the same keys", "other keys"
	for _, c := range []struct {
		name           string
		situation      func(*Input)
		context        string
		refusal, doubt string
	}{
		{"a change", func(*Input) {}, same, "", ""},
		{"a change", func(*Input) {}, other, "m1: it has other keys than context shop", ""},
		{"an adoption", kubeadms, same, "", ""},
		{"an adoption", kubeadms, other, "m1: it has other keys than context shop", ""},
		{"empty masters", anew, none, "", ""},
		{"empty masters", anew, same, "", "the context will mean a new, empty one"},
		{"all masters are replaced", func(w *Input) { anew(w); w.Prune = true }, none, "", "--prune replaces nothing"},
		{"a restore", elsewhere, same, "", ""},
		{"a restore", elsewhere, other, "", "the context will mean the restored cluster"},
		{"a restore in place", rolledBack, other, "", "the context will mean the restored cluster"},
	} {
		w := running(t)
		if ca := map[string][]byte{same: w.Machines["w1"].CA, other: newCA(t)}[c.context]; ca != nil {
			w.Contexts = []Context{{Name: "shop", CA: ca}}
		}
		c.situation(w)
		p, err := Make(*w)
		if (err != nil) != (c.refusal != "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%s, with %s: %v, want %q", c.name, c.context, err, c.refusal)
		}
		if err != nil {
			continue
		}
		asked, noted := p.Question+p.Caution, strings.Join(p.Notes, "\n")
		if !strings.Contains(asked, c.doubt) || !strings.Contains(noted, c.doubt) || c.doubt == "" && strings.Contains(asked+noted, "context") ||
			(len(p.Reassigned) > 0) != strings.Contains(c.doubt, "context") {
			t.Errorf("%s, with %s: it asks %q, notes %q and reassigns %v", c.name, c.context, asked, noted, p.Reassigned)
		}
	}
}
