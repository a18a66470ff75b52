package membership

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/steps"
)

// Do is what a machine may do next on its way into a cluster.
type Do string

// What Decide can answer.
const (
	Wait         Do = "wait"          // not yet; Why says what is missing
	Refuse       Do = "refuse"        // not in this situation
	MakeSecrets  Do = "make-secrets"  // create the CAs and the keys that all masters share
	FetchSecrets Do = "fetch-secrets" // get them from one of From
	Create       Do = "create"        // create the etcd cluster, alone
	Join         Do = "join"          // join the existing cluster as a learner
	Resume       Do = "resume"        // this machine is a member already
)

// Situation is everything on which a decision depends.
type Situation struct {
	Self    string   // this master's name
	Masters []string // all but spares, in the order of the configuration
	Config  string   // hash of this machine's configuration
	CA      string   // fingerprint of its CAs; empty: it has none
	Own     rendezvous.Phase
	Others  []Other
	// Without names masters that, according to the user, are not available when the cluster is
	// created.
	Without []string
	// Restores names the backup from which the cluster is created; empty: none.
	Restores string
	// JoinOnly forbids creating secrets or a cluster (hactl join).
	JoinOnly bool
}

// Other is what another machine said about itself at the rendezvous.
type Other struct {
	Name    string
	Phase   rendezvous.Phase
	Config  string   // hash of its configuration
	CA      string   // fingerprint of its CAs; empty: it has none, or does not say
	Alive   bool     // it is at the rendezvous now
	Without []string // what its user gave as --without

	Restores string // the backup that it restores; empty: none
}

// Next is a decision with its reason.
type Next struct {
	Do   Do
	From []string // who has the secrets, the best source first
	Why  string   // one line for users
	Hint string   // what the user can do; may be empty
	// Differs names the machines with a different configuration, to show the differences.
	Differs []string
}

// Decide says what the machine may do next. It holds the rule that at most one machine creates
// the cluster: the first configured master (except those in Without), and only while it sees all
// the others, with the same configuration, and none of them knows of a cluster. Whatever a
// machine said about a cluster still counts after it has gone.
func Decide(s Situation) Next {
	switch s.Own {
	case rendezvous.Removed:
		return Next{Do: Refuse, Why: s.Self + " was removed from the cluster, and cannot return as the same member",
			Hint: "hactl reset on this machine, then hactl join, makes it a new master"}
	case rendezvous.Member:
		return Next{Do: Resume, Why: "this machine is a member already"}
	}
	if next, one := oneCluster(s); !one {
		return next
	}
	if next, one := oneBackup(s); !one {
		return next
	}
	if s.Own == rendezvous.HasSecrets {
		return decideMember(s)
	}
	return decideSecrets(s)
}

// oneCluster refuses if machines here have the keys of different clusters: whichever cluster was
// joined or created, the others' keys would be lost.
func oneCluster(s Situation) (Next, bool) {
	first, ca := s.Self, s.CA
	for _, o := range s.Others {
		switch {
		case !o.Alive || o.CA == "":
		case ca == "":
			first, ca = o.Name, o.CA
		case o.CA != ca:
			return Next{Do: Refuse, Why: fmt.Sprintf("%s and %s have the keys of two different clusters of this name", first, o.Name),
				Hint: "find out with hactl status on each which one to keep; hactl reset on the others, then run the same command again"}, false
		}
	}
	return Next{}, true
}

// oneBackup waits if the machines were told to restore different backups: some users would get
// data for which they did not ask.
func oneBackup(s Situation) (Next, bool) {
	for _, o := range s.Others {
		if o.Alive && o.Restores != s.Restores {
			return Next{
				Do:  Wait,
				Why: fmt.Sprintf("%s restores %s, and %s restores %s", o.Name, cmp.Or(o.Restores, "no backup"), s.Self, cmp.Or(s.Restores, "no backup")),
				Hint: "name the same backup on every master: hactl backup ls. If it is only on one of them, copy the file to the others. " +
					"With --to, give the same time or revision",
			}, false
		}
	}
	return Next{}, true
}

// decideSecrets decides for a machine without the cluster's secrets.
func decideSecrets(s Situation) Next {
	var from, differs, gone []string
	for _, phase := range []rendezvous.Phase{rendezvous.Member, rendezvous.HasSecrets} {
		for _, o := range s.Others {
			switch {
			case o.Phase != phase:
			case !o.Alive:
				gone = append(gone, o.Name)
			case o.Config != s.Config:
				differs = append(differs, o.Name)
			default:
				from = append(from, o.Name)
			}
		}
	}
	switch {
	case len(from) > 0:
		return Next{Do: FetchSecrets, From: from, Why: "the keys are available from " + from[0]}
	case len(differs) > 0:
		return waitForConfig(differs)
	case len(gone) > 0:
		return Next{Do: Wait, Why: steps.List(gone) + " had the cluster's keys and cannot be reached"}
	}
	if next, may := mayCreate(s); !may {
		return next
	}
	return Next{Do: MakeSecrets, Why: "all masters are here and none has a cluster: the first creates the keys"}
}

// decideMember decides for a machine that has the secrets but is not a member.
func decideMember(s Situation) Next {
	for _, o := range s.Others {
		if o.Phase == rendezvous.Member && o.Alive && o.Config != s.Config {
			return waitForConfig([]string{o.Name}) // joining may remove members that the configuration does not name
		}
		if o.Phase == rendezvous.Member {
			return Next{Do: Join, Why: o.Name + " belongs to a cluster that this machine can join"}
		}
	}
	if next, may := mayCreate(s); !may {
		return next
	}
	return Next{Do: Create, Why: "all masters are here and none has a cluster: the first creates it"}
}

// mayCreate reports whether this machine may create the cluster's keys or the cluster. If it may
// not, the first result says why.
func mayCreate(s Situation) (Next, bool) {
	wait := func(format string, args ...any) (Next, bool) {
		return Next{Do: Wait, Why: fmt.Sprintf(format, args...)}, false
	}
	for _, o := range s.Others {
		if o.Phase == rendezvous.Removed {
			return Next{Do: Wait, Why: o.Name + " was removed from a cluster, so one exists, but none of its masters is here",
				Hint: "start that cluster's masters; if it no longer exists, hactl reset on " + o.Name}, false
		}
		if o.Phase == rendezvous.Member { // unreachable, or the caller would have joined
			return wait("%s belongs to a cluster and cannot be reached", o.Name)
		}
	}
	if s.JoinOnly {
		return Next{Do: Wait, Why: "no master of a cluster is here",
			Hint: "are the cluster's agents running, and is the token still valid there? hactl token rotate on a running master makes a new one"}, false
	}
	if next, agreed := agreedOnWithout(s); !agreed {
		return next, false
	}
	expected := slices.DeleteFunc(slices.Clone(s.Masters), func(m string) bool { return slices.Contains(s.Without, m) })
	if !slices.Contains(expected, s.Self) {
		return Next{Do: Wait, Why: "a spare cannot create the cluster, and no master is here", Hint: "run the same command on the masters"}, false
	}
	var missing, differs []string
	for _, m := range expected {
		if m == s.Self {
			continue
		}
		i := slices.IndexFunc(s.Others, func(o Other) bool { return o.Name == m && o.Alive })
		switch {
		case i < 0:
			missing = append(missing, m)
		case s.Others[i].Config != s.Config:
			differs = append(differs, m)
		}
	}
	switch {
	case len(differs) > 0:
		return waitForConfig(differs), false
	case len(missing) > 0:
		return Next{Do: Wait, Why: steps.List(missing) + " not here yet",
			Hint: "run the same command there; a running cluster is only found if the token is valid (hactl token rotate)"}, false
	case len(expected) > 0 && expected[0] != s.Self:
		return wait("%s, the first of the masters, creates the cluster", expected[0])
	}
	return Next{}, true
}

// agreedOnWithout prevents two machines from creating clusters because their users excluded
// different masters. A machine whose user excluded nobody follows; the others must exclude the
// same masters.
func agreedOnWithout(s Situation) (Next, bool) {
	for _, o := range s.Others {
		switch {
		case !o.Alive:
		case slices.Contains(s.Without, o.Name):
			return Next{Do: Refuse, Why: "--without " + o.Name + ", but " + o.Name + " is here", Hint: "the same command without --without " + o.Name}, false
		case slices.Contains(o.Without, s.Self):
			return Next{Do: Wait, Why: o.Name + " was told to create the cluster without " + s.Self}, false
		case len(o.Without) > 0 && !sameSet(o.Without, s.Without):
			return Next{Do: Wait, Why: o.Name + " was told to create the cluster without " + steps.List(o.Without),
				Hint: "give the same --without everywhere, or on the first master only"}, false
		}
	}
	return Next{}, true
}

func sameSet(a, b []string) bool {
	a, b = slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b))
	return slices.Equal(slices.Compact(a), slices.Compact(b))
}

func waitForConfig(names []string) Next {
	return Next{Do: Wait, Differs: names, Why: "another configuration on " + steps.List(names),
		Hint: "copy the right cluster.yaml to all masters; cluster.yaml.d counts too"}
}
