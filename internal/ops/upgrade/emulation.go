package upgrade

// Emulate makes the binaries of a later minor release than version run as that; empty: as their own.
func (r *Record) Emulate(version string) {
	r.Emulates = version
	if version != "" {
		r.Format = formatEmulation
	}
}

// NewFinal returns the record of the finalization for masters that run one version as another.
func NewFinal(emulated, runs string, masters []string) (Record, error) {
	r, err := New(emulated, runs, masters)
	if err != nil {
		return r, err
	}
	for i := range r.Masters {
		r.Masters[i].Ready = runs
	}
	r.Emulate(emulated)
	r.Final = true
	return r, nil
}

// Setup returns the binaries that a part runs when it has the version From or To, and what they
// emulate; empty: nothing.
func (r Record) Setup(version string) (binaries, emulates string) {
	switch final := r.Kind() == KindFinalization; {
	case final && version == r.From:
		return r.To, r.Emulates
	case !final && Minor(version) > Minor(r.Emulates):
		return version, r.Emulates
	}
	return version, ""
}

// result describes the masters after the last part.
func (r Record) result() string {
	if _, emulates := r.Setup(r.To); emulates != "" {
		return "all masters run " + r.To + " as " + emulates + ": hactl upgrade finalize ends that, hactl upgrade rollback goes back"
	}
	return "all masters run " + r.To
}
