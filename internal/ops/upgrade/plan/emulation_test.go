package plan

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/upgrade"
)

func TestHowManySteps(t *testing.T) {
	const old, young = "v1.35.4", "v1.36.3"
	awaiting := func(f *Facts) {
		for i := range f.Servers {
			f.Servers[i].Version, *f.Servers[i].Emulation = young, config.Emulating(old)
		}
	}
	final := func(f *Facts) { awaiting(f); f.Final = true }
	for name, c := range map[string]struct {
		to       string
		change   func(*Facts)
		emulates string // afterwards
		first    bool
		steps    int
		says     string
	}{
		"a minor release":   {young, func(*Facts) {}, old, false, 9, ""},
		"in one step":       {young, func(f *Facts) { f.TwoSteps = false }, "", false, 9, ""},
		"a patch release":   {"v1.35.9", func(*Facts) {}, "", false, 9, ""},
		"an older agent":    {young, func(f *Facts) { f.Servers[1].Emulation = nil }, "", false, 9, "hactl of m2 is too old"},
		"one was upgraded":  {young, func(f *Facts) { f.Servers[1].Version = young }, "", false, 8, "m2 already runs"},
		"a kubelet was":     {young, func(f *Facts) { f.Nodes[0].Kubelet = young }, "", false, 9, "kubelet of n1"},
		"the user emulates": {young, func(f *Facts) { f.Cluster.APIServer.ExtraArgs = map[string]string{"emulated-version": "1.35"} }, "", false, 9, "extraArgs"},

		"the same again":       {young, awaiting, old, false, 0, ""},
		"a patch meanwhile":    {"v1.36.4", func(f *Facts) { awaiting(f); f.TwoSteps = false }, old, false, 9, ""},
		"back to the emulated": {"v1.35.9", awaiting, "", false, 9, ""},
		"a further release":    {"v1.37.3", awaiting, young, true, 9, "finalized first"},

		"finalize":            {young, final, "", false, 6, ""},
		"one still emulates":  {young, func(f *Facts) { final(f); *f.Servers[0].Emulation = config.Emulation{} }, "", false, 6, ""},
		"without a backup":    {young, func(f *Facts) { final(f); f.Report.Backups = nil }, "", false, 6, "no backup is known"},
		"with mixed binaries": {young, func(f *Facts) { final(f); f.Servers[2].Version = "v1.36.1" }, "", false, 6, "m3 runs Kubernetes v1.36.1"},
		"nothing to finalize": {old, func(f *Facts) { f.Final, f.Report.Backups = true, nil }, "", false, 0, ""},
	} {
		f := readyFacts(c.to)
		for i := range f.Servers {
			f.Servers[i].Emulation = &config.Emulation{}
		}
		f.TwoSteps = true
		c.change(&f)
		p := New(f, nil)
		found := p.Findings.String()
		if p.Emulates != c.emulates || (p.First != nil) != c.first || len(p.Steps) != c.steps || (len(p.Findings) == 0) != (c.says == "") || !strings.Contains(found, c.says) {
			t.Errorf("%s: emulates %q, first %+v, %d steps: %s", name, p.Emulates, p.First, len(p.Steps), found)
		}
		var table strings.Builder
		if err := p.Table(&table); err != nil || strings.Contains(table.String(), "--steps 2") != (name == "in one step") {
			t.Errorf("%s: %v\n%s", name, err, &table)
		}
		// Agents that would drop the emulation must refuse the record.
		if r := p.Record; (r.Format == 3) != (r.Emulates != "") && c.steps > 0 {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

func TestRollbackIsSafeUntilFinalized(t *testing.T) {
	const old, young = "v1.35.4", "v1.36.3"
	for name, c := range map[string]struct {
		r        upgrade.Record
		emulated string
		errors   int
		says     string
	}{
		"in the first step": {upgrade.Record{Format: 3, From: old, Emulates: old}, "", 0, ""},
		"after it":          {upgrade.Record{Format: 1, From: old, Emulates: old, Ended: now}, old, 0, ""},
		"in the second":     {upgrade.Record{Format: 3, From: old, Emulates: old, Final: true}, old, 1, "was finalized"},
		"after a restore":   {upgrade.Record{Format: 1, From: old, Emulates: old, Ended: now}, "", 1, "was finalized"},
		"one step":          {upgrade.Record{Format: 1, From: old, Ended: now}, "", 0, "took one step"},
		"a patch release":   {upgrade.Record{Format: 1, From: "v1.36.1", Ended: now}, "", 0, ""},
	} {
		c.r.To = young
		found := judgeRollbackData(c.r, config.Emulating(c.emulated), nil)
		if found.Count(Error) != c.errors || (len(found) == 0) != (c.says == "") || !strings.Contains(found.String(), c.says) {
			t.Errorf("%s: %s", name, found)
		}
		if judgeRollbackData(c.r, config.Emulating(c.emulated), []string{CheckEmulation}).Count(Error) > 0 {
			t.Errorf("%s: it cannot be ignored", name)
		}
	}
}
