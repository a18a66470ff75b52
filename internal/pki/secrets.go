package pki

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/atomicfile"
)

// Secret is a file with keys, or a directory of such files.
type Secret struct {
	Path string
	// Via is a file that refers to the secret: programs that may read that file need the secret,
	// too. Empty: there is none.
	Via string
}

// Secrets lists the files with keys among a master's files: below dir, the PKI directory, and
// the kubeconfigs in directory.
func Secrets(dir, directory string) []Secret {
	own := filepath.Join(dir, ownDir)
	secrets := []Secret{{Path: own}}
	names := []string{strings.TrimSuffix(saKey, ".key")}
	for _, ca := range cas {
		names = append(names, ca.name)
	}
	for _, name := range slices.Concat(names, leafNames) {
		if !strings.HasPrefix(name, ownDir+"/") {
			secrets = append(secrets, Secret{Path: filepath.Join(dir, filepath.FromSlash(name)+".key")})
		}
	}
	for _, u := range users {
		conf := filepath.Join(directory, u.file+".conf")
		if !u.program {
			secrets = append(secrets, Secret{Path: conf})
			continue
		}
		key := slices.IndexFunc(secrets, func(s Secret) bool { return s.Path == filepath.Join(dir, u.file+".key") })
		secrets[key].Via = conf
	}
	return secrets
}

// WriteSecret writes a file that only its owner may read. It overwrites an existing file in
// place: systemd hides secrets from units that do not need them with a mount on the file, and the
// kernel removes that mount in all running units if another file is renamed over it.
//
// As a consequence, readers at that moment, or after a power failure, may find an incomplete
// file. So it is only for what can be recreated: certificates with their kubeconfigs, and the
// token.
func WriteSecret(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return atomicfile.MkdirWrite(path, data, 0o600, 0o755)
	}
	if err != nil {
		return err
	}
	defer f.Close()
	old, err := io.ReadAll(f)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	if err := f.Chmod(0o600); err != nil { // before the content: others must never read it
		return fmt.Errorf("write %s: %w", path, err)
	}
	if err := fill(f, data); err != nil {
		return fmt.Errorf("write %s: %w", path, errors.Join(err, fill(f, old)))
	}
	return nil
}

// ReplaceSecret is WriteSecret for files that cannot be recreated. Until the file is complete,
// there is a copy of its new content in spare, from which RepairSecret restores it.
func ReplaceSecret(path, spare string, data []byte) error {
	if err := atomicfile.MkdirWrite(spare, data, 0o600, 0o700); err != nil {
		return err
	}
	if err := WriteSecret(path, data); err != nil {
		return err
	}
	return os.Remove(spare)
}

// RepairSecret completes an interrupted ReplaceSecret.
func RepairSecret(path, spare string) error {
	data, err := os.ReadFile(spare)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return ReplaceSecret(path, spare, data)
}

func fill(f *os.File, data []byte) error {
	if _, err := f.WriteAt(data, 0); err != nil {
		return err
	}
	if err := f.Truncate(int64(len(data))); err != nil {
		return err
	}
	return f.Sync()
}
