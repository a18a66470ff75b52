package containerd

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/pelletier/go-toml/v2"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
)

// ConfigFile is the path of containerd's configuration.
const ConfigFile = "/etc/containerd/config.toml"

// The first lines of the files that hactl has written.
const (
	editedMark = "# Edited by hactl. Your own settings in this file are kept, but not its comments.\n"
	hostsMark  = "# Made by hactl from images.mirror; changes are lost. Put the mirror's CA into the system's trust store.\n"
)

// Record is what Undo needs to know.
type Record struct {
	Original string `json:"original,omitempty"` // path of the copy; empty: there was no file
	Written  string `json:"written,omitempty"`  // SHA-256 of what replaced it; empty: nothing did
	Hosts    string `json:"hosts,omitempty"`    // path of the mirror's file; empty: none
}

// Edit is a planned change. Store its Record before calling Apply, so that an interrupted one can be
// undone.
type Edit struct {
	Changes []string // in words; empty: none
	Record  Record

	layout   layout.Layout
	text     []byte // of the configuration; nil: it stays
	original []byte // nil: no copy is made
	hosts    []byte // of the mirror's file
	obsolete string // an earlier file of the mirror
}

// Plan returns the edit that gives containerd what a node needs. before is the Record of the last one.
// It changes nothing.
func Plan(l layout.Layout, n Needs, before Record) (*Edit, error) {
	have, err := os.ReadFile(l.Under(ConfigFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	m, err := merge(have, n)
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Refused, "%s: %w", l.Under(ConfigFile), err).WithHint("correct it; then run the same command again")
	}
	e := &Edit{Changes: m.changes, Record: before, layout: l}
	if len(m.changes) > 0 {
		e.text = append([]byte(editedMark), m.text...)
		e.Record.Written = sum(e.text)
		if sum(have) != before.Written {
			e.original, e.Record.Original = have, ""
		}
		if e.original != nil {
			e.Record.Original = ConfigFile + ".before-hactl-" + time.Now().UTC().Format("20060102-150405")
		}
	}
	return e, e.planMirror(n.Mirror, m.hosts)
}

func sum(text []byte) string { return fmt.Sprintf("%x", sha256.Sum256(text)) }

// planMirror plans the settings for all registries that have none of their own.
func (e *Edit) planMirror(mirror, dir string) (err error) {
	e.obsolete, e.Record.Hosts = e.Record.Hosts, ""
	if mirror == "" {
		return nil
	}
	e.Record.Hosts = filepath.Join(dir, "_default", "hosts.toml")
	if e.obsolete == e.Record.Hosts {
		e.obsolete = ""
	}
	if e.hosts, err = hostsFile(mirror); err != nil {
		return err
	}
	path := e.layout.Under(e.Record.Hosts)
	switch have, err := os.ReadFile(path); {
	case err == nil && !bytes.HasPrefix(have, []byte(hostsMark)):
		return exitcode.Errorf(exitcode.Refused, "images.mirror would replace %s, which hactl did not write", path).
			WithHint("move it away, or remove images.mirror; then run the same command again")
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return err
	case bytes.Equal(have, e.hosts):
		e.hosts = nil
	default:
		e.Changes = append(e.Changes, "images come from "+mirror)
	}
	return nil
}

// hostsFile returns a hosts.toml that sends all requests to the mirror, and none to an image's own
// registry. The mirror's path is a prefix of the repositories' names.
func hostsFile(mirror string) ([]byte, error) {
	if !strings.Contains(mirror, "://") {
		mirror = "https://" + mirror
	}
	u, err := url.Parse(mirror)
	if err != nil || u.Host == "" {
		return nil, fmt.Errorf("images.mirror %q: want HOST[:PORT][/PATH]", mirror)
	}
	u.Path = strings.TrimSuffix("/v2/"+strings.Trim(u.Path, "/"), "/")
	host := table{"capabilities": []string{"pull", "resolve"}, "override_path": true}
	// containerd 1.6 refuses a file without a table of hosts.
	text, err := toml.Marshal(table{"server": u.String(), "override_path": true, "host": table{u.String(): host}})
	return append([]byte(hostsMark), text...), err
}

// Apply writes the files.
func (e *Edit) Apply() error {
	l := e.layout
	if e.original != nil {
		if err := atomicfile.Write(l.Under(e.Record.Original), e.original, 0o600); err != nil {
			return err
		}
	}
	if e.hosts != nil {
		if err := atomicfile.MkdirWrite(l.Under(e.Record.Hosts), e.hosts, 0o644, 0o755); err != nil {
			return err
		}
	}
	if e.text != nil {
		if err := writeConfig(l, e.text); err != nil {
			return err
		}
	}
	return removeHosts(l, e.obsolete)
}

// writeConfig keeps the file's permissions, since it may have passwords.
func writeConfig(l layout.Layout, text []byte) error {
	perm := fs.FileMode(0o644)
	if fi, err := os.Stat(l.Under(ConfigFile)); err == nil {
		perm = fi.Mode().Perm()
	}
	return atomicfile.MkdirWrite(l.Under(ConfigFile), text, perm, 0o755)
}

func removeHosts(l layout.Layout, path string) error {
	if text, err := os.ReadFile(l.Under(path)); path == "" || err != nil || !bytes.HasPrefix(text, []byte(hostsMark)) {
		return nil //nolint:nilerr // there is none of hactl's
	}
	if err := os.Remove(l.Under(path)); err != nil {
		return err
	}
	_ = os.Remove(filepath.Dir(l.Under(path))) // unless it has other files
	return nil
}

// Undo removes the mirror, and puts the original configuration back. If somebody has edited the
// configuration since, or removed the copy, it stays, and kept is true.
func Undo(l layout.Layout, r Record) (kept bool, err error) {
	if err := removeHosts(l, r.Hosts); err != nil {
		return false, err
	}
	have, err := os.ReadFile(l.Under(ConfigFile))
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
