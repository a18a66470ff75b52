package kube

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config/layout"
)

// flagOf has the flag of kube-apiserver that names each file of WriteFiles.
var flagOf = map[string]string{
	authenticationName: "authentication-config",
	auditPolicyName:    "audit-policy-file",
	abacName:           "authorization-policy-file",
	egressName:         "egress-selector-config-file",
}

// otherName is the prefix of our file if the user's configuration needs its usual name.
const otherName = "hactl-"

// ownFile returns the path of a file of WriteFiles. It avoids a path that the configuration names as
// the source of that file, or for another purpose.
func (h host) ownFile(name string) string {
	path, a := h.file(name), h.cluster.APIServer
	taken := sameFile(a.AuthenticationFile, path) || sameFile(a.ABACPolicyFile, path) || sameFile(a.AuthorizationFile, path)
	for flag, value := range a.ExtraArgs {
		if flag != flagOf[name] && !taken {
			taken = sameFile(value, path)
		}
	}
	if taken {
		return h.file(otherName + name)
	}
	return path
}

// usersOwn reports whether extraArgs replaces a file of WriteFiles by one that exists at its very path.
func (h host) usersOwn(name string) bool {
	return sameFile(h.cluster.APIServer.ExtraArgs[flagOf[name]], h.ownFile(name)) && ondisk.Exists(h.ownFile(name))
}

// sameFile reports whether a value from the configuration names path, directly or through links.
func sameFile(value, path string) bool {
	if !filepath.IsAbs(value) {
		return false
	}
	return filepath.Clean(value) == path || ondisk.Same(value, path)
}

// written has the SHA-256 of what WriteFiles last wrote, by the file's name. That tells its files from
// those that somebody else has written or edited.
type written map[string]string

func writtenFile(l layout.Layout) string { return filepath.Join(l.State(), layout.KubeFilesName) }

func readWritten(l layout.Layout) written {
	w, _ := jsonfile.Read[written](writtenFile(l))
	if w == nil {
		return written{} // at worst, a file of ours is kept as somebody else's
	}
	return w
}

func digest(data []byte) string {
	return fmt.Sprintf("%x", sha256.Sum256(data))
}

// has reports whether the file at path is as hactl wrote it.
func (w written) has(path string) bool {
	data, err := os.ReadFile(path)
	if err != nil {
		return false
	}
	if sum, known := w[filepath.Base(path)]; known {
		return sum == digest(data)
	}
	// Older releases kept no record.
	first, _, _ := bytes.Cut(data, []byte("\n"))
	marked := filepath.Base(path) == authenticationName && bytes.HasSuffix(first, []byte("; made by hactl."))
	return marked || bytes.Equal(data, auditPolicy)
}

// write brings a file up to date, and reports whether that changed the file. It first keeps a copy of
// anybody else's content.
func (w written) write(l layout.Layout, path string, data []byte) (changed bool, err error) {
	old, readErr := os.ReadFile(path)
	if upToDate := readErr == nil && bytes.Equal(old, data); !w.has(path) && !upToDate {
		if err := atomicfile.KeepCopy(path); err != nil {
			return false, err
		}
	}
	if changed, err = writeChanged(path, data); err != nil || w[filepath.Base(path)] == digest(data) {
		return changed, err
	}
	w[filepath.Base(path)] = digest(data)
	return changed, jsonfile.Line.MkdirWrite(writtenFile(l), w)
}

// OwnFiles returns the paths of WriteFiles, except those at which somebody else has written or
// edited a file.
func OwnFiles(l layout.Layout) (paths []string) {
	w := readWritten(l)
	for _, name := range []string{authenticationName, auditPolicyName, abacName, egressName,
		otherName + authenticationName, otherName + auditPolicyName, otherName + abacName, otherName + egressName} {
		if path := filepath.Join(l.Kubernetes(), name); w.has(path) || !ondisk.Exists(path) {
			paths = append(paths, path)
		}
	}
	return paths
}
