package settings

import (
	"maps"
	"slices"

	"golang.org/x/mod/semver"

	"github.com/hactl/hactl/internal/addons"
)

const (
	format = 1
	// remembered is how many files back a master may be, and still be seen to catch up.
	remembered = 32
)

// state is the value in etcd.
type state struct {
	Format    int               `json:"format"`
	File      file              `json:"file"`
	Serial    int               `json:"serial"`  // counts the files that were recorded
	Serials   map[string]int    `json:"serials"` // of recent files, by digest
	Masters   map[string]master `json:"masters"`
	Overrides map[string]bool   `json:"overrides"` // whether an add-on is enabled, whatever the file says
	// Requests has the flags of hactl addon enable and disable until they are in the add-on's record.
	Requests map[string]addons.Spec `json:"requests"`

	Changed  bool     `json:"changed"`  // the file or an override, since rendering last began
	Rendered versions `json:"rendered"` // with which rendering last began
	Complete bool     `json:"complete"` // and it has ended
}

// file is a cluster.yaml.
type file struct {
	Text    string   `json:"text"`
	Digest  string   `json:"digest"` // of all but the version of Kubernetes, which an upgrade edits
	Enabled []string `json:"enabled"`
}

type master struct {
	Digest string `json:"digest"` // of its file at its last bootstrap
	Serial int    `json:"serial"` // of that file
	versions
}

type versions struct {
	Hactl      string `json:"hactl"`
	Kubernetes string `json:"kubernetes"`
}

func newState() state {
	return state{Serials: map[string]int{}, Masters: map[string]master{}, Overrides: map[string]bool{}, Requests: map[string]addons.Spec{}}
}

// offer notes that a master has been bootstrapped with f.
func (s *state) offer(name string, f file) {
	m := s.Masters[name]
	switch {
	case m.Digest == f.Digest: // it has kept its file
		return
	case s.Serials[f.Digest] > m.Serial: // it catches up
		m.Serial = s.Serials[f.Digest]
	case m.Digest == "" && len(f.Enabled) == 0 && s.Serial > 0: // its file may be from before the first add-on
	case m.Serial == 0 && len(f.Enabled) == 0 && len(s.File.Enabled) > 0: // and so is an edit of that file
	default:
		maps.DeleteFunc(s.Overrides, func(addon string, _ bool) bool {
			return slices.Contains(f.Enabled, addon) != slices.Contains(s.File.Enabled, addon)
		})
		s.Serial++
		s.File, s.Serials[f.Digest], s.Changed, m.Serial = f, s.Serial, true, s.Serial
		maps.DeleteFunc(s.Serials, func(_ string, n int) bool { return n <= s.Serial-remembered })
	}
	m.Digest = f.Digest
	s.Masters[name] = m
}

// report notes what a master runs.
func (s *state) report(name string, v versions) {
	m := s.Masters[name]
	m.versions = v
	s.Masters[name] = m
}

func (s *state) enabled(addon string) bool {
	if on, overridden := s.Overrides[addon]; overridden {
		return on
	}
	return slices.Contains(s.File.Enabled, addon)
}

// due returns the versions with which a master that runs own renders now, or false if it does not. members
// are the masters that etcd knows; one that has not reported may be of any version.
func (s *state) due(own versions, members []string) (versions, bool) {
	next := versions{Hactl: own.Hactl, Kubernetes: s.kubernetes(own, members)}
	everywhere := !slices.ContainsFunc(members, func(name string) bool { return s.Masters[name].Hactl != own.Hactl })
	switch {
	case own.Hactl == s.Rendered.Hactl:
		return next, s.Changed || !s.Complete || next != s.Rendered
	case everywhere:
		return next, true
	}
	return next, s.Changed && !s.newerThan(own)
}

// newerThan reports whether a later release than own has rendered.
func (s *state) newerThan(own versions) bool { return semver.Compare(s.Rendered.Hactl, own.Hactl) > 0 }

// kubernetes returns the version of the oldest master. It rises only when all have reported.
func (s *state) kubernetes(own versions, members []string) string {
	var all []string
	for _, name := range members {
		if v := s.Masters[name].Kubernetes; v != "" {
			all = append(all, v)
		} else if s.Rendered.Kubernetes != "" {
			all = append(all, s.Rendered.Kubernetes)
		}
	}
	if len(all) == 0 {
		return own.Kubernetes
	}
	return slices.MinFunc(all, semver.Compare)
}
