package pki

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// CASet contains the files of a CA set by name, such as "etcd/ca.key". It contains the cluster's
// secrets.
type CASet map[string][]byte

// ReadCAs returns the CA set for another master. It must be complete.
func (s *Store) ReadCAs() (CASet, error) {
	set := CASet{}
	for _, name := range caFiles() {
		data, err := os.ReadFile(s.file(name))
		if err != nil {
			return nil, fmt.Errorf("read the CA set: %w", err)
		}
		set[name] = data
	}
	return set, set.Check()
}

// Check returns an error unless the set is complete and consistent.
func (set CASet) Check() error {
	var errs []error
	for _, name := range caFiles() {
		if len(set[name]) == 0 {
			errs = append(errs, fmt.Errorf("the CA set has no %s", name))
		}
	}
	if len(set) > len(caFiles()) {
		errs = append(errs, errors.New("the CA set has files that do not belong to it"))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	for _, ca := range cas {
		certs, err := parseCerts(set[ca.name+".crt"])
		if err == nil {
			key, kerr := parseKey(set[ca.name+".key"])
			if err = kerr; err == nil || errors.Is(err, errExternalKey) {
				_, err = signer(certs, key)
			}
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("the CA set's %s: %w", ca.name, err))
		}
	}
	key, err := parseKey(set[saKey])
	if err != nil {
		return errors.Join(append(errs, fmt.Errorf("the CA set's %s: %w", saKey, err))...)
	}
	pub, err := encodePublic(key)
	if err == nil && !bytes.Contains(set[saPub], pub) {
		err = fmt.Errorf("the CA set's %s does not fit %s", saPub, saKey)
	}
	return errors.Join(append(errs, err)...)
}

// WriteCAs installs another master's CA set. Existing files must be the same: it never replaces
// another cluster's CA (exitcode.Refused). If it was interrupted, calling it again completes it.
func (s *Store) WriteCAs(set CASet) ([]Change, error) {
	if err := set.Check(); err != nil {
		return nil, err
	}
	unlock, err := s.lock()
	if err != nil {
		return nil, err
	}
	defer unlock()
	var other, missing []string
	for _, name := range caFiles() {
		have, err := os.ReadFile(s.file(name))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			missing = append(missing, name)
		case err != nil:
			return nil, err
		case !bytes.Equal(have, set[name]):
			other = append(other, name)
		}
	}
	if len(other) > 0 {
		return nil, exitcode.Errorf(exitcode.Refused, "%s contains another cluster's %s", s.dir, strings.Join(other, ", ")).
			WithHint("if this machine's old cluster no longer exists, remove %s and run this again", s.dir)
	}
	var changes []Change
	// Start with the last one: then an interrupted copy has the service accounts' key, and is not
	// mistaken for the user's own CAs (ownCAs).
	for _, name := range slices.Backward(missing) {
		perm := fs.FileMode(0o644)
		if strings.HasSuffix(name, ".key") {
			perm = 0o600
		}
		if err := s.write(s.file(name), set[name], perm); err != nil {
			return changes, err
		}
		changes = append(changes, Change{s.file(name), "missing"})
	}
	return changes, nil
}
