package rotation

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

var steps = []struct {
	name    string
	stage   Stage
	reports []Report
	renewed bool
	want    action
	masters []string      // to wait for
	pause   time.Duration // Spec.Pause; the masters have accepted the new key for an hour
}{
	{name: "no master has reported", stage: Trust, want: awaitMasters, masters: []string{"m1", "m2"}},
	{name: "one master has not reported", stage: Trust, reports: []Report{{"m1", "now", true, ""}}, want: awaitMasters, masters: []string{"m2"}},
	{name: "one master has not reached the stage", stage: Trust, reports: []Report{{"m1", "now", true, ""}, {"m2", "now", false, "not yet"}}, want: awaitMasters, masters: []string{"m2"}},
	{name: "one master has only confirmed the previous stage", stage: Issue, reports: []Report{{"m1", "now", true, ""}, {"m2", "then", true, ""}}, want: awaitMasters, masters: []string{"m2"}},
	{name: "all masters accept the new key", stage: Trust, reports: both, want: advance},
	{name: "others may still have to learn the new key", stage: Trust, reports: both, pause: 2 * time.Hour, want: awaitOthers},
	{name: "the pause is over, but no master has reported", stage: Trust, pause: time.Minute, want: awaitMasters, masters: []string{"m1", "m2"}},
	{name: "the pause is over", stage: Trust, reports: both, pause: time.Hour, want: advance},
	{name: "there is no pause in later stages", stage: Alone, reports: both, pause: 2 * time.Hour, want: advance},
	{name: "all masters use the new key", stage: Issue, reports: both, want: renew},
	{name: "nothing needs the old key", stage: Issue, reports: both, renewed: true, want: advance},
	{name: "no master accepts the old key", stage: Alone, reports: both, want: advance},
	{name: "a machine that is no longer a master has not reported", stage: Trust, reports: append([]Report{{"m3", "then", false, ""}}, both...), want: advance},
	{name: "the rotation is done", stage: Done, want: finish},
}

var both = []Report{{"m1", "now", true, ""}, {"m2", "now", true, ""}}

func TestNext(t *testing.T) {
	for _, c := range steps {
		now := time.Now()
		got := next(state{Spec{Stage: c.stage, Round: "now", Pause: c.pause, Used: now.Add(-time.Hour)}, []string{"m1", "m2"}, c.reports, c.renewed, now})
		if got.do != c.want || !slices.Equal(got.masters, c.masters) {
			t.Errorf("%s: %+v, want %v %v", c.name, got, c.want, c.masters)
		}
	}
}

// model is a cluster in which masters read and write data with their keys. Each master learns of a
// new stage at a different, random time.
type model struct {
	*rand.Rand
	spec    Spec
	masters map[string]*machine
	data    []string // the key with which each item was written
	renewed bool
	mistake func(*state) // changes what next sees
}

type machine struct {
	files   Files // on its disk
	running Files // as its program last read them
	report  *Report
}

// The keys of each stage. The first is the one in use.
var before, trust, issue, alone = keys("old"), keys("old new"), keys("new old"), keys("new")

func keys(text string) Files { return Files{"keys": []byte(text)} }

func (m *machine) known() []string {
	var known []string
	for _, k := range []string{"old", "new"} {
		if slices.Contains(fields(m.running), k) {
			known = append(known, k)
		}
	}
	return known
}

func fields(f Files) []string {
	var a, b string
	n, _ := fmt.Sscan(string(f["keys"]), &a, &b)
	return []string{a, b}[:max(n, 1)]
}

// randomStep lets one random thing happen. It returns an error if a master can then not read some
// data.
func (c *model) randomStep() error {
	names := []string{"m1", "m2", "m3"}
	name := names[c.IntN(len(names))]
	if c.IntN(100) == 0 { // the command is started again
		c.spec, c.renewed = c.spec.reopened(0), false
	}
	m := c.masters[name]
	switch c.IntN(6) {
	case 0: // its agent installs the files
		if m.files = c.spec.Files; m.report == nil || m.report.Round != c.spec.Round {
			m.report = &Report{Master: name, Round: c.spec.Round}
		}
	case 1: // its program reads the files, and the agent sees that
		m.running = m.files
		if m.report != nil && m.report.Round == c.spec.Round {
			m.report.Done = true
		}
	case 2: // its program writes data
		c.data[c.IntN(len(c.data))] = fields(m.running)[0]
	default: // the command takes the next step
		var reports []Report
		for _, m := range c.masters {
			if m.report != nil {
				reports = append(reports, *m.report)
			}
		}
		seen := state{c.spec, names, reports, c.renewed, time.Time{}}
		c.mistake(&seen)
		switch next(seen).do {
		case advance:
			c.spec, c.renewed = c.spec.Advance(), false
		case renew: // one item at a time, by any master
			i := slices.Index(c.data, "old")
			if c.renewed = i < 0; !c.renewed {
				c.data[i] = fields(m.running)[0]
			}
		}
	}
	for name, m := range c.masters {
		for _, key := range c.data {
			if !slices.Contains(m.known(), key) {
				return fmt.Errorf("at the stage %s, %s does not know the %s key", c.spec.Stage, name, key)
			}
		}
	}
	return nil
}

// simulate runs a rotation until it is done, or until a master cannot read some data.
func simulate(seed uint64, mistake func(*state)) error {
	c := &model{
		Rand: rand.New(rand.NewPCG(seed, 1)), spec: Begin(before, trust, issue, alone), masters: map[string]*machine{},
		data: []string{"old", "old", "old"}, mistake: mistake,
	}
	for _, name := range []string{"m1", "m2", "m3"} {
		c.masters[name] = &machine{files: before, running: before}
	}
	for range 5000 {
		if err := c.randomStep(); err != nil || c.spec.Stage == Done {
			return err
		}
	}
	return errors.New("the rotation does not finish")
}

// In whatever order things happen, every master can read all data at any time.
func TestEveryMasterReadsEverything(t *testing.T) {
	for seed := range uint64(500) {
		if err := simulate(seed, func(*state) {}); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

// mistakes break one rule of next each, by changing what it sees.
var mistakes = map[string]func(*state){
	"a master that has not reported is not waited for": func(s *state) {
		for _, m := range s.masters {
			if !slices.ContainsFunc(s.reports, func(r Report) bool { return r.Master == m }) {
				s.reports = append(s.reports, Report{Master: m, Round: s.spec.Round, Done: true})
			}
		}
	},
	"the confirmation of a stage also counts for the next": func(s *state) {
		for i := range s.reports {
			s.reports[i].Round = s.spec.Round
		}
	},
	"the report of a master that is not ready counts": func(s *state) {
		for i := range s.reports {
			s.reports[i].Done = true
		}
	},
	"the old key is dropped while data need it": func(s *state) { s.renewed = true },
}

func TestMistakesAreNoticed(t *testing.T) {
	for name, mistake := range mistakes {
		caught := false
		for seed := uint64(0); seed < 500 && !caught; seed++ {
			caught = simulate(seed, mistake) != nil
		}
		if !caught {
			t.Errorf("no simulation fails if %s", name)
		}
	}
}

func TestOrderInstalls(t *testing.T) {
	o := Begin(before, trust, issue, alone)
	knows := o
	knows.Past = sums(o.Past, keys("mine"))
	for _, c := range []struct {
		name, have string // "": there is no file
		spec       Spec
		wrote      int
		err        error
	}{
		{name: "the file from before the rotation", have: "old", spec: o, wrote: 1},
		{name: "already the right file", have: "old new", spec: o},
		{name: "no file", spec: o, wrote: 1},
		{name: "two stages behind", have: "old", spec: o.Advance().Advance(), wrote: 1},
		{name: "one stage behind at the end", have: "new old", spec: o.Advance().Advance().Advance(), wrote: 1},
		{name: "ahead of a restored etcd", have: "new old", spec: o, wrote: 1},
		{name: "changed by hand", have: "mine", spec: o, err: ErrEdited},
		{name: "known from an earlier stage", have: "mine", spec: knows, wrote: 1},
	} {
		wrote, err := c.spec.Install(func(string) ([]byte, error) {
			if c.have == "" {
				return nil, fs.ErrNotExist
			}
			return []byte(c.have), nil
		}, func(string, []byte) error { return nil })
		if len(wrote) != c.wrote || !errors.Is(err, c.err) {
			t.Errorf("%s: %v, %v", c.name, wrote, err)
		}
	}
}

// Once the old key is no longer accepted, the spec does not contain it either.
func TestTheOldKeyIsForgotten(t *testing.T) {
	o := Begin(before, trust, issue, alone)
	for _, want := range []Stage{Trust, Issue, Alone, Done, Done} {
		if o.Stage != want {
			t.Fatalf("%s, want %s", o.Stage, want)
		}
		if old := slices.Contains(fields(o.Files), "old") || len(o.Next) > 1; old != (want == Trust || want == Issue) {
			t.Errorf("%s: %q, %d to come", want, o.Files["keys"], len(o.Next))
		}
		if again := o.reopened(0); again.Round == o.Round || again.Stage != o.Stage {
			t.Errorf("reopened: %+v", again)
		}
		o = o.Advance()
	}
}
