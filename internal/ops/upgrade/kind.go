package upgrade

// Kind is what a Record does.
type Kind int

// The kinds of records.
const (
	KindNone               Kind = iota // the zero Record: there has been no upgrade
	KindKubernetes                     // an upgrade of Kubernetes, or the first step of one
	KindFinalization                   // the second step, which ends the emulation and changes no binaries
	KindKubernetesRollback             // undoes either
	KindHactl                          // an upgrade of hactl, and so of etcd
	KindHactlRollback                  // undoes that
)

// Kind returns what the record does. Masters of different releases share the record, so it is stored as the
// fields that all of them know. Ask Kind instead of reading those.
func (r Record) Kind() Kind {
	switch {
	case r.Program == ProgramHactl && r.IsRollback:
		return KindHactlRollback
	case r.Program == ProgramHactl:
		return KindHactl
	case r.Final:
		return KindFinalization
	case r.IsRollback:
		return KindKubernetesRollback
	case r.Format != 0:
		return KindKubernetes
	}
	return KindNone
}

// OfHactl reports whether hactl changes, and not Kubernetes.
func (k Kind) OfHactl() bool { return k == KindHactl || k == KindHactlRollback }

// IsRollback reports whether the previous record is undone.
func (k Kind) IsRollback() bool { return k == KindKubernetesRollback || k == KindHactlRollback }

// Noun returns "upgrade", "rollback" or "finalization", for people.
func (k Kind) Noun() string {
	switch {
	case k == KindFinalization:
		return "finalization"
	case k.IsRollback():
		return "rollback"
	}
	return "upgrade"
}
