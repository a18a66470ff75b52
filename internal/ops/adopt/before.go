package adopt

import (
	"bytes"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/ops/adopt/plan"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/pki"
)

// before records how kubeadm had set up a master, and how far the adoption has come there. It is written before anything changes.
type before struct {
	Master string `json:"master"`
	Stage  stage  `json:"stage"`  // a copy of the stage in the shared record, so that a turn can be finished without a quorum
	Last   bool   `json:"last"`   // this master's turn is the last, so the master is the first to return
	Config string `json:"config"` // cluster.yaml
	Etcd   string `json:"etcd"`   // the minor release of kubeadm's etcd, such as 3.7
	// Disk is the directory on etcd's disk that hactl makes for its state; empty: hactl needs no such directory.
	Disk string `json:"disk,omitempty"`

	Clients    []string `json:"clients,omitempty"`    // each host:port at which the API answered here
	NodesTried bool     `json:"nodesTried,omitempty"` // no node was found to be blocked from the new port

	Elections plan.Elections       `json:"elections"` // they are in Config, too
	Pods      map[string]staticPod `json:"pods"`      // by component
	Files     map[string]file      `json:"files"`     // the manifests, keyFiles and other settings that existed, by path
}

type file struct {
	Data []byte      `json:"data"`
	Mode fs.FileMode `json:"mode"`
}

// readBefore returns nil if no adoption is under way on this master.
func readBefore(l layout.Layout) (*before, error) {
	b, err := jsonfile.Read[before](l.AdoptionFile())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return &b, pki.WithHint(err)
}

func (b *before) write(l layout.Layout) error {
	text, err := json.Marshal(b)
	if err != nil {
		return err
	}
	mode := fs.FileMode(0o700)
	if os.Getuid() == 0 {
		mode = 0 // the directory has keys, and an older release's units are root without capabilities
	}
	return atomicfile.MkdirWrite(l.AdoptionFile(), text, 0o600, mode)
}

// capture reads the manifests and keyFiles.
func (b *before) capture(l layout.Layout, manifests map[string]plan.Pod) error {
	b.Pods, b.Files = map[string]staticPod{}, map[string]file{}
	paths := keyFiles(l)
	for _, pattern := range []string{"*.yaml", "*.jsonl"} { // a file that no flag names may be where hactl writes its own
		more, _ := filepath.Glob(filepath.Join(l.Kubernetes(), pattern))
		paths = append(paths, more...)
	}
	for _, component := range plan.Components() {
		path, pod := manifestOf(manifests, component)
		b.Pods[component] = staticPod{File: path, Argv: pod.Argv(), Data: pod.Flag("data-dir")}
		paths = append(paths, path)
	}
	for _, path := range paths {
		info, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		data, unread := os.ReadFile(path)
		if err = errors.Join(err, unread); err != nil {
			return err
		}
		b.Files[path] = file{data, info.Mode().Perm()}
	}
	return nil
}

// keyFiles lists the keys, certificates and kubeconfigs that hactl writes outside its own directories.
func keyFiles(l layout.Layout) []string {
	paths := []string{filepath.Join(l.PKI(), pki.SignerFile), filepath.Join(l.PKI(), "sa.pub")}
	for _, s := range pki.Secrets(l.PKI(), l.Kubernetes()) {
		if name, key := strings.CutSuffix(s.Path, ".key"); key {
			paths = append(paths, s.Path, name+".crt")
		}
	}
	return append(paths, pki.Kubeconfigs(l.Kubernetes())...)
}

// restore writes files as they were, if they existed.
func (b *before) restore(paths ...string) error {
	for _, path := range paths {
		f, existed := b.Files[path]
		now, err := os.ReadFile(path)
		unchanged := err == nil && bytes.Equal(now, f.Data)
		if !existed || unchanged {
			continue
		}
		if err := atomicfile.Write(path, f.Data, f.Mode); err != nil { // the temporary file's name begins with a dot, which the kubelet ignores
			return err
		}
	}
	return nil
}

// checkRoom fails unless the disk of the manifests can take all the files back. Without them, none of kubeadm's
// pods could follow hactl's units.
func (b *before) checkRoom() error {
	var size int
	for _, f := range b.Files {
		size += len(f.Data) + os.Getpagesize() // each file fills whole blocks
	}
	dir := filepath.Dir(b.Pods[plan.Etcd].File)
	probe := filepath.Join(dir, ".hactl-undo")
	if err := atomicfile.Write(probe, make([]byte, size), 0o600); err != nil {
		return steps.Unwritten("kubeadm's manifests cannot be put back", dir, err)
	}
	return os.Remove(probe)
}

// undoBlockers lists what kubeadm's pods could no longer use: shared keys that have changed, and the data of an
// etcd that is two releases ahead.
func (b *before) undoBlockers(l layout.Layout) []string {
	want := map[string][]byte{kube.EncryptionFile(l): []byte(noEncryption)}
	for _, name := range pki.SharedFiles() {
		if f, existed := b.Files[filepath.Join(l.PKI(), name)]; existed {
			want[filepath.Join(l.PKI(), name)] = f.Data
		}
	}
	var paths []string
	for path, data := range want {
		if now, err := os.ReadFile(path); err == nil && !bytes.Equal(now, data) {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	if !plan.CanReturnTo(b.Etcd) {
		return append(paths, "etcd's release")
	}
	return paths
}

// expiring lists the files with a certificate that is no longer valid at that time.
func (b *before) expiring(at time.Time) (paths []string) {
	for _, path := range slices.Sorted(maps.Keys(b.Files)) {
		text := b.Files[path].Data
		if strings.HasSuffix(path, ".conf") {
			k, _ := pki.ParseKubeconfig(text) // what cannot be read does not expire
			text = k.Cert
		}
		if block, _ := pem.Decode(text); block != nil {
			if cert, err := x509.ParseCertificate(block.Bytes); err == nil && at.After(cert.NotAfter) {
				paths = append(paths, path)
			}
		}
	}
	return paths
}
