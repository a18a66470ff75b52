package upgrade

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"golang.org/x/mod/semver"
)

// Part is what one master does in one step of an upgrade.
type Part string

// The parts.
const (
	// Programs gets the binaries of both versions, and checks that the new ones accept this
	// master's flags.
	Programs Part = "programs"
	// APIServer changes kube-apiserver to the new version.
	APIServer Part = "kube-apiserver"
	// Controllers does the same for kube-controller-manager and kube-scheduler.
	Controllers Part = "controllers"
	// Hactl does the same for hactl and podmaster, and so for etcd, the balancer and the agent.
	Hactl Part = "hactl"
)

// ProgramHactl is the Record.Program of an upgrade of hactl.
const ProgramHactl = "hactl"

// Record is the state of an upgrade, in etcd and in the output of `hactl upgrade status -o json`.
type Record struct {
	// Format, Program, IsRollback and Final are how the Kind is stored. The format is 1, 2 or 3: agents
	// reject what they could not carry out.
	Format     int       `json:"format"`
	Program    string    `json:"program,omitempty"` // hactl; empty: Kubernetes
	From       string    `json:"from"`              // the old version
	To         string    `json:"to"`
	Masters    []Master  `json:"masters"` // in rollout order; the first is the canary
	By         string    `json:"by"`      // the user who started it
	IsRollback bool      `json:"wayBack"`
	Began      time.Time `json:"began"`
	Ended      time.Time `json:"ended,omitzero"`
	// Canary is how long the others wait after the first master has changed, and Between how
	// long each waits after the one before it.
	Canary  Seconds `json:"canarySeconds"`
	Between Seconds `json:"pauseBetweenSeconds"`
	Window  Window  `json:"window,omitempty"` // when a master may begin; empty: at any time
	// Sums has the SHA-256 of the new binaries, by name. It is empty in a rollback, for which
	// each master has kept its old binaries.
	Sums map[string]string `json:"sha256,omitempty"`
	// Packages has the SHA-256 of the packages that contained the new binaries of hactl, by name.
	Packages map[string]string `json:"packages,omitempty"`
	// OneWay means that there is no rollback once all masters have changed, because etcd then
	// converts its data.
	OneWay bool `json:"oneWay,omitempty"`
	// Emulates is the version as which the binaries of a later minor release run; empty: as their own.
	Emulates string `json:"emulates,omitempty"`
	// Final marks a finalization, which ends that. It changes no binaries: From and the masters' versions are
	// those as which they run.
	Final bool `json:"final,omitempty"`

	Doing  *Doing   `json:"doing,omitempty"`  // nil: no part is in progress
	Paused *Pause   `json:"paused,omitempty"` // nil: it is not paused
	Failed *Failure `json:"failed,omitempty"` // nil: no part has failed
}

// The values of Record.Format.
const (
	format          = 1
	formatHactl     = 2
	formatEmulation = 3 // only while it is in progress, so that an older hactl can begin the next one
)

// Master is the progress of one master.
type Master struct {
	Name string `json:"name"`
	// Ready is the version whose binaries are ready to run. APIServer and Controllers are the
	// versions that run, and have been tested. A version is empty if it is unknown, because the
	// new one failed, and so did its rollback, or because the cluster was restored.
	Ready       string    `json:"ready"`
	APIServer   string    `json:"kubeAPIServer"`
	Controllers string    `json:"controllers"`
	Hactl       string    `json:"hactl,omitempty"`  // only in an upgrade of hactl, which has none of the above
	Changed     time.Time `json:"changed,omitzero"` // when a running program was last changed
}

// Doing is the part that is in progress.
type Doing struct {
	Master string    `json:"master"`
	Part   Part      `json:"part"`
	Since  time.Time `json:"since"`
}

// Pause says who paused the upgrade, and when.
type Pause struct {
	By string    `json:"by"`
	At time.Time `json:"at"`
}

// Failure is why an upgrade has stopped.
type Failure struct {
	Master string    `json:"master"`
	Part   Part      `json:"part"`
	Why    string    `json:"why"`
	At     time.Time `json:"at"`
	// RolledBack is true if the master runs as before. Otherwise RollbackError says why it does not.
	RolledBack    bool   `json:"back"`
	RollbackError string `json:"notBack,omitempty"`
}

// Seconds is a duration that is a number in JSON.
type Seconds float64

// In converts a duration.
func In(d time.Duration) Seconds { return Seconds(d.Seconds()) }

// Duration converts back.
func (s Seconds) Duration() time.Duration { return time.Duration(float64(s) * float64(time.Second)) }

// New returns the record of a new upgrade. All masters run the version from, and the first one is
// the canary.
func New(from, to string, masters []string) (Record, error) {
	if err := CheckStep(from, to); err != nil {
		return Record{}, err
	}
	if len(masters) == 0 {
		return Record{}, errors.New("an upgrade needs at least one master")
	}
	r := Record{Format: format, From: from, To: to}
	for _, name := range masters {
		r.Masters = append(r.Masters, Master{Name: name, Ready: from, APIServer: from, Controllers: from})
	}
	return r, nil
}

// NewHactl is New for an upgrade of hactl. runs has the version of each master.
func NewHactl(from, to string, masters []string, runs map[string]string) Record {
	r := Record{Format: formatHactl, Program: ProgramHactl, From: from, To: to}
	for _, name := range masters {
		r.Masters = append(r.Masters, Master{Name: name, Ready: runs[name], Hactl: runs[name]})
	}
	return r
}

// ErrPartInProgress is returned while a part is in progress.
var ErrPartInProgress = errors.New("a master is at work")

// Rollback returns the record of the rollback, which returns everything that runs the new version to
// the old one. by is the user who started it. The masters in down, whose API server is down, go
// first, and the others in reverse order.
func (r Record) Rollback(by string, now time.Time, down ...string) (Record, error) {
	if r.Doing != nil {
		return r, ErrPartInProgress
	}
	back := Record{Format: r.Format, Program: r.Program, From: r.To, To: r.From, By: by, Began: now, IsRollback: !r.IsRollback, Masters: slices.Clone(r.Masters)}
	back.Emulate(r.Emulates)
	if r.Kind() == KindFinalization { // all have the new binaries
		for i, m := range back.Masters {
			back.Masters[i] = Master{Name: m.Name, Ready: r.To, APIServer: r.To, Controllers: r.To}
		}
	}
	slices.Reverse(back.Masters)
	first := back.Broken(down)
	slices.SortStableFunc(back.Masters, func(a, b Master) int {
		return cmp.Compare(slices.Index(first, b.Name), slices.Index(first, a.Name))
	})
	back.endIfDone(now)
	return back, nil
}

// Broken returns those of the masters in down whose API server the upgrade may have broken. There
// are some only in a rollback, until they run the old version again.
func (r Record) Broken(down []string) (masters []string) {
	for _, m := range r.Masters {
		if r.Kind() == KindKubernetesRollback && m.APIServer != r.To && slices.Contains(down, m.Name) {
			masters = append(masters, m.Name)
		}
	}
	return masters
}

// Resume continues an upgrade that was paused or has failed. masters are those that the cluster
// has now, so that the upgrade does not wait for a lost one.
func (r *Record) Resume(masters []string, now time.Time) {
	r.Paused, r.Failed = nil, nil
	r.Masters = slices.DeleteFunc(slices.Clone(r.Masters), func(m Master) bool { return !slices.Contains(masters, m.Name) })
	if r.Doing != nil && !slices.Contains(masters, r.Doing.Master) {
		r.Doing = nil
	}
	r.endIfDone(now)
}

func (r *Record) endIfDone(now time.Time) {
	if r.first().Do != Nothing {
		return
	}
	r.Ended = now
	if r.Format == formatEmulation {
		r.Format = format
	}
}

// HasHactl reports whether an upgrade of hactl begins or ends at this version, on any master.
func (r Record) HasHactl(version string) bool {
	return version == r.From || version == r.To || slices.ContainsFunc(r.Masters, func(m Master) bool { return m.Hactl == version })
}

// Include adds a master that has the new version, unless the record has it.
func (r *Record) Include(master string) {
	switch {
	case slices.ContainsFunc(r.Masters, func(m Master) bool { return m.Name == master }):
	case r.Kind().OfHactl():
		r.Masters = append(r.Masters, Master{Name: master, Ready: r.To, Hactl: r.To})
	default:
		r.Masters = append(r.Masters, Master{Name: master, Ready: r.To, APIServer: r.To, Controllers: r.To})
	}
}

// Of returns the name of what is upgraded, for people.
func (r Record) Of() string {
	if r.Kind().OfHactl() {
		return "hactl"
	}
	return "Kubernetes"
}

// Parts returns the number of parts that all masters do in total.
func (r Record) Parts() int { return len(r.parts()) * len(r.Masters) }

// Down reports whether the new version is older than the old one.
func (r Record) Down() bool { return semver.Compare(r.To, r.From) < 0 }

// UnderWay reports whether the upgrade has not ended yet.
func (r Record) UnderWay() bool { return r.Format != 0 && r.Ended.IsZero() }

// ErrNotNext is returned to a master that wants to begin a part although it is not next.
var ErrNotNext = errors.New("this master is not next in the upgrade")

// Begin records that a master begins its next part, and returns that. If the master was
// interrupted during a part, this is the same one again.
func (r *Record) Begin(master string, now time.Time) (Part, error) {
	n := Decide(*r, now)
	if n.Do != Work || n.Master != master {
		return "", ErrNotNext
	}
	if r.Doing == nil {
		r.Doing = &Doing{Master: master, Part: n.Part, Since: now}
	}
	return n.Part, nil
}

// Finish records that the part in progress is done.
func (r *Record) Finish(now time.Time) {
	if r.Doing == nil {
		return
	}
	r.set(r.Doing.Master, r.Doing.Part, r.To, now)
	r.Doing = nil
	r.endIfDone(now)
}

// set records the version that a part of a master has.
func (r *Record) set(master string, part Part, version string, now time.Time) {
	i := slices.IndexFunc(r.Masters, func(m Master) bool { return m.Name == master })
	if i < 0 {
		return
	}
	switch m := &r.Masters[i]; part {
	case Programs:
		m.Ready = version
	case APIServer:
		m.APIServer, m.Changed = version, now
	case Controllers:
		m.Controllers, m.Changed = version, now
	case Hactl:
		m.Hactl, m.Changed = version, now
	}
}

// Fail records that the part in progress has failed. rollbackErr says why the master does not run as
// before; empty: it does.
func (r *Record) Fail(why, rollbackErr string, now time.Time) {
	if r.Doing == nil {
		return
	}
	d := *r.Doing
	r.Failed, r.Doing = &Failure{Master: d.Master, Part: d.Part, Why: why, At: now, RolledBack: rollbackErr == "", RollbackError: rollbackErr}, nil
	if rollbackErr != "" {
		r.set(d.Master, d.Part, "", now)
	}
}
