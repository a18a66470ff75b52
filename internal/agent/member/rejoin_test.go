package member

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

func generation(c etcddata.Cause) *etcddata.Generation {
	return &etcddata.Generation{Number: 2, ClusterID: "c2", Cause: c, Ancestors: []string{"c1"}}
}

// situations are the states of a member, and whether it is replaced with a new one.
var situations = map[string]struct {
	situation
	want bool
}{
	"it serves":                                     {situation{serves: true}, false},
	"it is alone":                                   {situation{}, false},
	"the cluster was recovered without it":          {situation{overtaken: generation(etcddata.Recovering)}, true},
	"and names another machine in its place":        {situation{overtaken: generation(etcddata.Recovering), unnamed: "m1"}, false},
	"but it has later writes":                       {situation{overtaken: generation(etcddata.Recovering), hasLaterWrites: true}, false},
	"the cluster was restored from a backup":        {situation{overtaken: generation(etcddata.Restoring)}, false},
	"its own cluster still has a quorum":            {situation{serves: true, overtaken: generation(etcddata.Recovering)}, false},
	"its data differ":                               {situation{serves: true, corrupt: true, dispensable: true}, true},
	"its data differ, and the others are no quorum": {situation{serves: true, corrupt: true}, false},
	"its database is damaged":                       {situation{fault: "damaged", dispensable: true}, true},
	"and another one is being made anew":            {situation{fault: "damaged"}, false},
	"it was cut off in the middle":                  {situation{interrupted: "damaged"}, true},
	"cut off, and the others cannot do without it":  {situation{interrupted: "damaged", canReturn: true}, false},
	"cut off, and they can":                         {situation{interrupted: "damaged", canReturn: true, dispensable: true}, true},
	"a copy of its disk, elsewhere":                 {situation{wrongAddress: true, overtaken: generation(etcddata.Recovering)}, false},
	"such a copy that was made in the middle":       {situation{wrongAddress: true, interrupted: "damaged"}, false},
	"its disk was rolled back":                      {situation{rolledBack: "older", dispensable: true}, true},
	"rolled back, and needed for a quorum":          {situation{rolledBack: "older"}, false},
	"rolled back, with rebuilds off":                {situation{rolledBack: "older", dispensable: true, manual: true}, false},
	"a person chose the other cluster":              {situation{serves: true, manual: true, keep: []string{"m2"}}, true},
	"it is done":                                    {situation{interrupted: "damaged", serves: true}, false},
}

func TestRejoins(t *testing.T) {
	for name, s := range situations {
		if why, do := s.mustRejoin(); do != s.want || do && why == "" {
			t.Errorf("%s: %v, %q; want %v", name, do, why, s.want)
		}
	}
}

// A mutant breaks a rule by changing the state, and at least one case must detect it.
func TestRejoinMutants(t *testing.T) {
	for what, mistake := range map[string]func(*situation){
		"the others need not be a quorum": func(s *situation) { s.dispensable = true },
		"a restored cluster takes everybody in": func(s *situation) {
			if s.overtaken != nil {
				s.overtaken = &etcddata.Generation{Cause: etcddata.Recovering}
			}
		},
		"a member that works is given up":        func(s *situation) { s.serves = false },
		"what was cut off stays so":              func(s *situation) { s.interrupted = "" },
		"a copy acts for the original":           func(s *situation) { s.wrongAddress = false },
		"the cluster needs it, and it goes on":   func(s *situation) { s.canReturn = false },
		"a replaced master comes back by itself": func(s *situation) { s.unnamed = "" },
		"writes are given up":                    func(s *situation) { s.hasLaterWrites = false },
	} {
		noticed := false
		for _, s := range situations {
			mistake(&s.situation)
			_, do := s.mustRejoin()
			noticed = noticed || do != s.want
		}
		if !noticed {
			t.Errorf("no case fails if %s", what)
		}
	}
}

// With autoRebuild off an agent begins no rebuild, and says what it would have done. It finishes one
// that has begun, and does one that a person has asked for.
func TestNoRebuildBeginsIfItIsDisabled(t *testing.T) {
	for name, s := range situations {
		s.manual = true
		why, do := s.mustRejoin()
		if want := s.want && (s.interrupted != "" || s.keep != nil); do != want {
			t.Errorf("%s: %v, %q; want %v", name, do, why, want)
		}
		if s.want && !do && (!strings.Contains(why, "autoRebuild") || !strings.HasPrefix(s.userAction("m2"), "hactl etcd member replace m2")) {
			t.Errorf("%s: it says %q, and advises %q", name, why, s.userAction("m2"))
		}
	}
}
