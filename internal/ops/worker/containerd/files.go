package containerd

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
)

// ConfigFile is the path of containerd's configuration.
const ConfigFile = "/etc/containerd/config.toml"

// The first lines of the files that hactl has written.
const (
	editedMark = "# Edited by hactl. Your own settings in this file are kept, but not its comments.\n"
	ownMark    = "# Made by hactl from "
	hostsMark  = ownMark + "images.mirror; changes are lost. Put the mirror's CA into the system's trust store.\n" // as older releases know it
)

// Record is what Undo needs to know.
type Record struct {
	Original string `json:"original,omitempty"` // path of the copy; empty: there was no file
	Written  string `json:"written,omitempty"`  // SHA-256 of what replaced it, without logins; empty: nothing did
	Hosts    string `json:"hosts,omitempty"`    // path of the file for all registries, if any has one
	Logins   bool   `json:"logins,omitempty"`   // the configuration has had some
	Proxy    bool   `json:"proxy,omitempty"`    // the unit has had one, so systemd must reload before a restart
}

// ReadAtStart returns the paths that containerd must not be older than.
func (r Record) ReadAtStart(l layout.Layout) []string {
	if !r.Proxy {
		return []string{l.Under(ConfigFile)}
	}
	return []string{l.Under(ConfigFile), l.Under(proxyFile), filepath.Dir(l.Under(proxyDropIn))} // a directory shows a removal
}

// Edit is a planned change. Store its Record before calling Apply, so that an interrupted one can be
// undone.
type Edit struct {
	Changes []string // in words; empty: none
	Record  Record
	Sandbox string // the sandbox image that containerd will use

	layout   layout.Layout
	files    []file   // to write, in this order
	obsolete []string // to remove
}

type file struct {
	path string
	text []byte
	perm fs.FileMode
}

// Plan returns the edit that gives containerd what a node needs. before is the Record of the last one.
// It changes nothing.
func Plan(l layout.Layout, n Needs, before Record) (*Edit, error) {
	whole, err := os.ReadFile(l.Under(ConfigFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	refuse := func(err error) error {
		return exitcode.Errorf(exitcode.Refused, "%s: %w", l.Under(ConfigFile), err).WithHint("correct it; then run the same command again")
	}
	have := withoutLogins(whole)
	m, err := merge(have, n)
	if err != nil {
		return nil, refuse(err)
	}
	e := &Edit{Changes: m.changes, Record: before, Sandbox: m.sandbox, layout: l}
	e.Record.Logins, e.Record.Proxy = before.Logins || len(n.Logins) > 0, before.Proxy || len(n.Proxy) > 0
	if len(m.changes) > 0 {
		m.text = append([]byte(editedMark), m.text...)
		e.keepOriginal(have)
		e.Record.Written = sum(m.text)
	}
	if err := errors.Join(e.planHosts(n, m.hosts), e.planProxy(n.Proxy)); err != nil {
		return nil, err
	}
	want, err := withLogins(m.text, m.plugin, n.Logins)
	if err != nil {
		return nil, refuse(err)
	}
	if !bytes.Equal(want[len(m.text):], whole[len(have):]) {
		e.Changes = append(e.Changes, fmt.Sprintf("it has logins for %v", slices.Sorted(maps.Keys(n.Logins))))
	}
	perm := configPerm(l)
	if len(n.Logins) > 0 {
		perm = 0o600
	}
	if !bytes.Equal(want, whole) || perm != configPerm(l) {
		e.files = append(e.files, file{ConfigFile, want, perm})
	}
	return e, nil
}

// keepOriginal plans a copy of the configuration, unless it is hactl's last one.
func (e *Edit) keepOriginal(have []byte) {
	switch {
	case sum(have) == e.Record.Written:
	case have == nil:
		e.Record.Original = ""
	default:
		e.Record.Original = ConfigFile + ".before-hactl-" + time.Now().UTC().Format("20060102-150405")
		e.files = append(e.files, file{e.Record.Original, have, 0o600})
	}
}

func sum(text []byte) string { return fmt.Sprintf("%x", sha256.Sum256(text)) }

// Apply writes the files.
func (e *Edit) Apply() error {
	for _, f := range e.files {
		if err := atomicfile.MkdirWrite(e.layout.Under(f.path), f.text, f.perm, 0o755); err != nil {
			return err
		}
	}
	return remove(e.layout, e.obsolete)
}

// configPerm returns the configuration's permissions. They stay, since it may have passwords.
func configPerm(l layout.Layout) fs.FileMode {
	if fi, err := os.Stat(l.Under(ConfigFile)); err == nil {
		return fi.Mode().Perm()
	}
	return 0o644
}

func writeConfig(l layout.Layout, text []byte) error {
	return atomicfile.MkdirWrite(l.Under(ConfigFile), text, configPerm(l), 0o755)
}

// own returns the paths at which there is a file of hactl's.
func own(l layout.Layout, paths ...string) []string {
	return slices.DeleteFunc(paths, func(path string) bool {
		text, _ := os.ReadFile(l.Under(path))
		return !bytes.HasPrefix(text, []byte(ownMark))
	})
}

func remove(l layout.Layout, paths []string) error {
	for _, path := range paths {
		if err := os.Remove(l.Under(path)); err != nil {
			return err
		}
		if filepath.Base(path) == "hosts.toml" { // an empty directory would hide _default
			_ = os.Remove(filepath.Dir(l.Under(path))) // unless it has other files
		}
	}
	return nil
}

// Undo removes mirrors, logins and proxy, and puts the original configuration back. If somebody has edited the
// configuration since, or removed the copy, the rest of it stays, and kept is true.
func Undo(l layout.Layout, r Record) (kept bool, err error) {
	if err := remove(l, append(ownHosts(l, r.Hosts), own(l, proxyDropIn, proxyFile)...)); err != nil {
		return false, err
	}
	have, err := os.ReadFile(l.Under(ConfigFile))
	if rest := withoutLogins(have); len(rest) < len(have) {
		if err := writeConfig(l, rest); err != nil {
			return false, err
		}
		have = rest
	}
	switch {
	case r.Written == "" || errors.Is(err, fs.ErrNotExist):
		return false, nil
	case err != nil:
		return false, err
	case sum(have) != r.Written:
		return bytes.HasPrefix(have, []byte(editedMark)), nil
	case r.Original == "":
		return false, os.Remove(l.Under(ConfigFile))
	}
	original, err := os.ReadFile(l.Under(r.Original))
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	if err == nil {
		err = writeConfig(l, original)
	}
	if err != nil {
		return false, err
	}
	return false, os.Remove(l.Under(r.Original))
}
