package master

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/pki"
)

// SecretsAsidePattern matches the directories that MoveSecretsAside creates.
func SecretsAsidePattern(l layout.Layout) string { return l.PKI() + asideSuffix + "*" }

const asideSuffix = ".before-restore-"

// NewSecretsAside returns the path of a new directory for old keys.
func NewSecretsAside(l layout.Layout) string {
	return atomicfile.UnusedName(l.PKI()+asideSuffix, "20060102-150405.000")
}

// MoveSecretsAside is MoveSecretsTo a new directory, whose path it returns.
func MoveSecretsAside(l layout.Layout) (string, error) {
	aside := NewSecretsAside(l)
	return aside, MoveSecretsTo(l, aside)
}

// MovedWithSecrets lists the files outside the directory of keys that are moved aside with it. They
// are first moved into that directory, and are the last to leave it when it is put back.
func MovedWithSecrets(l layout.Layout) []string {
	return append(pki.Kubeconfigs(l.Kubernetes()), kube.EncryptionFile(l))
}

// MoveSecretsTo moves this machine's keys, and what was made with them, to the directory aside. If it
// was interrupted, calling it again completes it.
func MoveSecretsTo(l layout.Layout, aside string) error {
	for _, file := range MovedWithSecrets(l) {
		err := os.Rename(file, filepath.Join(l.PKI(), filepath.Base(file)))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("move the keys aside: %w", err)
		}
	}
	if err := atomicfile.MoveAside(l.PKI(), aside); err != nil {
		return fmt.Errorf("move the keys aside: %w", err)
	}
	return nil
}

// PutSecretsBack undoes the MoveSecretsAside that returned aside. It moves the current keys aside
// in turn, and returns their new directory; empty: there were none. It returns fs.ErrNotExist if
// aside contains no keys.
func PutSecretsBack(l layout.Layout, aside string) (now string, err error) {
	if _, err := os.Stat(filepath.Join(aside, "ca.key")); err != nil {
		return "", fmt.Errorf("put back the keys: %w", err)
	}
	if _, err := os.Stat(l.PKI()); err == nil {
		if now, err = MoveSecretsAside(l); err != nil {
			return "", err
		}
	}
	if err := errors.Join(os.Chmod(aside, 0o700), os.Rename(aside, l.PKI())); err != nil {
		return now, fmt.Errorf("put back the keys: %w", err)
	}
	for _, file := range MovedWithSecrets(l) {
		err := os.Rename(filepath.Join(l.PKI(), filepath.Base(file)), file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return now, fmt.Errorf("put back the keys: %w", err)
		}
	}
	return now, nil
}
