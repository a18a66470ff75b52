package plan

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status"
)

func numbered(numbers ...int) (masters []config.Master) {
	for _, n := range numbers {
		masters = append(masters, config.Master{Name: fmt.Sprint("m", n), Address: fmt.Sprint("10.0.1.", n)})
	}
	return masters
}

// exchanging returns a healthy cluster with the masters before, and a file that has the masters after.
func exchanging(t *testing.T, before, after []config.Master) *Input {
	w := running(t)
	model := w.Machines["m1"]
	model.Config.Masters = before
	w.Cluster.Masters, w.Prune = after, true
	for _, m := range after {
		w.erase(m.Name)
	}
	for _, m := range before {
		f := model
		if f.BootID, f.Name = m.Name, m.Name; m.Spare {
			f.Role = Spare
		} else {
			w.Status.Etcd.Members = append(w.Status.Etcd.Members, status.Member{Name: m.Name, Role: status.RoleVoter, Reachable: true})
		}
		w.Machines[m.Name] = f
	}
	return w
}

func (w *Input) setMember(m status.Member) {
	w.dropMember(m.Name)
	w.Status.Etcd.Members = append(w.Status.Etcd.Members, m)
}

func (w *Input) dropMember(name string) {
	w.Status.Etcd.Members = slices.DeleteFunc(w.Status.Etcd.Members, func(m status.Member) bool { return m.Name == name })
}

func (w *Input) kill(name string) {
	w.Machines[name] = Facts{Down: true}
	w.setMember(status.Member{Name: name, Role: status.RoleVoter})
}

func (w *Input) clone() *Input {
	c, report := *w, *w.Status
	report.Etcd.Members = slices.Clone(report.Etcd.Members)
	c.Machines, c.Status = maps.Clone(w.Machines), &report
	return &c
}

// tolerance is how many more masters may fail.
func (w *Input) tolerance() int {
	voters, healthy := 0, 0
	for _, m := range w.Status.Etcd.Members {
		if m.Role != status.RoleLearner {
			if voters++; m.Reachable {
				healthy++
			}
		}
	}
	return healthy - majority.Of(voters)
}

// mayJoin returns why hactl join would not make the machine what c says.
func (w *Input) mayJoin(name string, c *config.Cluster) string {
	if err := c.Validate(); err != nil {
		return err.Error()
	}
	others := 0
	for _, m := range w.Status.Etcd.Members {
		if _, listed := c.MasterByName(m.Name); !listed {
			return "the file of a new master lacks a member"
		} else if m.Name != name {
			others++
		}
	}
	for other, f := range w.Machines {
		if other != name && f.inControlPlane() && f.Config != c && !same(f.Config, c) {
			return other + " has another file than the master that joins"
		}
	}
	if self, _ := c.MasterByName(name); !self.Spare && others >= c.Seats() {
		return "there is no seat for " + name
	}
	return ""
}

// carryOut changes w as the plan would, and calls pause wherever the command could be interrupted. It returns
// the first rule that the plan breaks.
func (w *Input) carryOut(p *Plan, pause func()) string {
	warned := strings.Contains(p.Question, "may fail")
	for _, s := range p.Stages {
		for _, name := range s.Share {
			w.change(func(f *Facts) { f.Config, f.Current = s.Tasks[0].Config, false }, name)
			pause()
		}
		for _, t := range s.Tasks {
			switch t.Action {
			case JoinMaster:
				if why := w.mayJoin(t.Machine, t.Config); why != "" {
					return why
				}
				f := w.Machines[w.Lead()]
				f.BootID, f.Name, f.Config, f.Current = t.Machine, t.Machine, t.Config, true
				if self, _ := t.Config.MasterByName(t.Machine); self.Spare {
					f.Role = Spare
					w.Machines[t.Machine] = f
					break
				}
				w.Machines[t.Machine] = f
				w.change(func(f *Facts) { f.Unfinished, f.Running = "bootstrap", false }, t.Machine)
				if !w.votes(t.Machine) {
					w.setMember(status.Member{Name: t.Machine, Role: status.RoleLearner, Reachable: true})
					pause()
				}
				w.setMember(status.Member{Name: t.Machine, Role: status.RoleVoter, Reachable: true})
				pause()
				w.Machines[t.Machine] = f
			case Reconfigure:
				w.change(func(f *Facts) { f.Config, f.Current, f.Unfinished, f.Running = t.Config, true, "", true }, t.Machine)
				if w.Machines[t.Machine].Role == Master {
					w.setMember(status.Member{Name: t.Machine, Role: status.RoleVoter, Reachable: true})
				}
			case Remove, Forget:
				had := w.tolerance()
				w.dropMember(t.Machine)
				if w.tolerance() < had && !warned {
					return "the tolerance falls"
				}
				w.change(func(f *Facts) { f.Left = true }, t.Machine)
				pause()
				w.erase(t.Machine)
			default:
			}
			pause()
		}
	}
	return ""
}

func TestMastersAreReplacedOneByOne(t *testing.T) {
	const rest = "; reconfigure m3; reconfigure m4"
	spare := func(masters []config.Master) []config.Master { masters[len(masters)-1].Spare = true; return masters }
	three, five := numbered(1, 2, 3), numbered(1, 2, 3, 4, 5)
	for name, c := range map[string]struct {
		before, after []config.Master
		dead          string
		want, warns   string
	}{
		"one":        {three, numbered(2, 3, 4), "", "install m4; join-master m4; remove m1; reconfigure m2" + rest, ""},
		"two":        {three, numbered(3, 4, 5), "", "install m4 m5; join-master m4; remove m1; join-master m5; remove m2" + rest + "; reconfigure m5", ""},
		"a dead one": {three, numbered(2, 3, 4), "m1", "install m4; forget m1; join-master m4; reconfigure m2; reconfigure m3", ""},
		"one of each": {
			three, numbered(3, 4, 5), "m2", "install m4 m5; forget m2; join-master m4; join-master m5; remove m1" + rest + "; reconfigure m5", "",
		},
		"a spare":       {spare(numbered(1, 2, 3, 4)), three, "", "remove m4; reconfigure m1; reconfigure m2; reconfigure m3", ""},
		"five to three": {five, numbered(3, 4, 5), "", "remove m1; remove m2" + rest + "; reconfigure m5", "falls to 3, of which 1 may fail?"},
		"three to one":  {three, numbered(3), "", "remove m1; remove m2; reconfigure m3", "falls to 1, of which 0 may fail?"},
	} {
		w := exchanging(t, c.before, c.after)
		if c.dead != "" {
			w.kill(c.dead)
		}
		p, err := Make(*w)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if got := outline(p); got != c.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, c.want)
		}
		if !strings.HasPrefix(p.Question, "Remove m") || !strings.HasSuffix(p.Question, c.warns) || c.warns == "" && strings.Contains(p.Question, "may fail") {
			t.Errorf("%s: the question is %q", name, p.Question)
		}
	}
}

// randomExchange returns a cluster of 1 to 7 masters, perhaps with spares and a dead master, and a file that keeps
// at least one of the living.
func randomExchange(t *testing.T, r *rand.Rand) *Input {
	sizes := []int{1, 3, 3, 3, 5, 5, 7}
	has, wants := sizes[r.IntN(len(sizes))], sizes[r.IntN(len(sizes))]
	all := numbered(1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15)
	kept := 1 + r.IntN(min(has, wants))
	before, after := slices.Clone(all[:has]), slices.Concat(all[:kept], all[has:has+wants-kept])
	if spare := (config.Master{Name: "s1", Address: "10.0.2.1", Spare: true}); r.IntN(3) == 0 {
		before = append(before, spare)
		if r.IntN(2) == 0 {
			after = append(after, spare)
		}
	}
	r.Shuffle(len(after), func(i, j int) { after[i], after[j] = after[j], after[i] })
	w := exchanging(t, before, after)
	if victim := r.IntN(2 * has); victim > 0 && victim < has {
		if w.kill(all[victim].Name); victim < kept {
			w.erase(all[victim].Name) // it has lost its disk
		}
	}
	return w
}

// Wherever a run is interrupted, the next one keeps the tolerance too, and ends with the masters of the file.
func TestNoPlanLowersTheTolerance(t *testing.T) {
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 0))
		var check func(w *Input, interruptions int)
		check = func(w *Input, interruptions int) {
			p, err := Make(*w)
			if err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			seats, counted := w.Cluster.Seats(), len(w.Status.Etcd.Members)
			if strings.Contains(p.Question, "may fail") && seats >= counted && seats < config.MaxMasters {
				t.Fatalf("seed %d: needlessly, %s: %s", seed, p.Question, outline(p))
			}
			var paused []*Input
			if harm := w.carryOut(p, func() { paused = append(paused, w.clone()) }); harm != "" {
				t.Fatalf("seed %d, after %d interruptions: %s: %s", seed, interruptions, harm, outline(p))
			}
			if next, err := Make(*w); err != nil || len(next.Stages) > 0 || len(w.Status.Etcd.Members) != seats || w.tolerance() != majority.Tolerates(seats) {
				t.Fatalf("seed %d: %s leaves %v, and %+v, %v", seed, outline(p), w.Status.Etcd.Members, next, err)
			}
			for range 2 - interruptions {
				if len(paused) > 0 {
					check(paused[r.IntN(len(paused))], interruptions+1)
				}
			}
		}
		check(randomExchange(t, r), 0)
	}
}

func TestToleranceMutants(t *testing.T) {
	const falls = "the tolerance falls"
	halfJoined := func(w *Input) {
		f := w.Machines["m3"]
		f.BootID, f.Name, f.Unfinished = "m4", "m4", "bootstrap"
		w.Machines["m4"] = f
		w.setMember(status.Member{Name: "m4", Role: status.RoleLearner, Reachable: true})
	}
	for name, c := range map[string]struct {
		after      []config.Master
		truth, lie func(*Input)
		edit       func(*Plan)
		want       string
	}{
		"departed masters go first": {after: numbered(3, 4, 5), want: falls, lie: func(w *Input) {
			w.setMember(status.Member{Name: "m1"})
			w.setMember(status.Member{Name: "m2"})
		}},
		"after an interruption, a learner counts as a voter": {after: numbered(2, 3, 4), truth: halfJoined, want: falls, lie: func(w *Input) {
			w.change(func(f *Facts) { f.Unfinished = "" }, "m4")
			w.setMember(status.Member{Name: "m4", Role: status.RoleVoter, Reachable: true})
		}},
		"a cluster shrinks without a word": {after: numbered(3), want: falls, edit: func(p *Plan) { p.Question = "Remove m1, m2?" }},
		"a leaving master keeps its file": {after: numbered(2, 3, 4), want: "m1 has another file than the master that joins", edit: func(p *Plan) {
			p.Stages[1].Share = slices.DeleteFunc(p.Stages[1].Share, func(name string) bool { return name == "m1" })
		}},
	} {
		for _, mutated := range []bool{false, true} {
			truth, want := exchanging(t, numbered(1, 2, 3), c.after), ""
			if c.truth != nil {
				c.truth(truth)
			}
			told := truth.clone()
			if mutated && c.lie != nil {
				c.lie(told)
			}
			p, err := Make(*told)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if mutated {
				if want = c.want; c.edit != nil {
					c.edit(p)
				}
			}
			if got := truth.carryOut(p, func() {}); got != want {
				t.Errorf("%s, mutated %v: harm %q, want %q: %s", name, mutated, got, want, outline(p))
			}
		}
	}
}

func TestAMasterIsNotReplacedBlindly(t *testing.T) {
	for want, falsify := range map[string]func(*Input){
		"m1: it cannot be removed from a cluster without a quorum": func(w *Input) { w.Status.Etcd.Quorum = status.Unclear },
		"m1: its etcd member runs, but ssh does not lead to it":    func(w *Input) { w.Machines["m1"] = Facts{Down: true} },
		"m2: it is empty, but the cluster's master of this name":   func(w *Input) { w.erase("m2") },
		"masters cannot join during an upgrade":                    (*Input).wantNext,
	} {
		w := exchanging(t, numbered(1, 2, 3), numbered(2, 3, 4))
		falsify(w)
		if _, err := Make(*w); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}
