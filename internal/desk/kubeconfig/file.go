package kubeconfig

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/pki"
)

// Options describe a kubeconfig.
type Options struct {
	Path        string // default: DefaultPath
	Cluster     *config.Cluster
	ClusterFile string              // a relative ssh.key is looked for beside it, then in the working directory
	Admin       []byte              // what hactl kubeconfig prints on a master, for any user but the dashboard
	Renew       bool                // take Admin's certificate even if the file's lasts
	Getenv      func(string) string // default: os.Getenv
	Warnings    io.Writer           // default: none are printed

	hactl string // this binary
}

// DefaultPath is ~/.kube/CLUSTER.yaml.
func DefaultPath(getenv func(string) string, cluster string) string {
	return filepath.Join(getenv("HOME"), ".kube", cluster+".yaml")
}

// Check refuses, as Write would, if path is not hactl's kubeconfig of the cluster. A missing file is fine.
func Check(path, cluster string) error {
	_, _, err := loadOwn(path, cluster)
	return err
}

// Write creates or updates the file, with mode 0600. It keeps the file's certificate until that nears its
// end, and what kubectl config has set. If the file gave an access that it now loses, a copy stays
// beside it, with a warning. It refuses a file that it has not written.
func Write(o Options) (changed bool, err error) {
	if o, err = o.complete(); err != nil {
		return false, err
	}
	fresh, err := parsePrinted(o.Admin)
	if err != nil {
		return false, err
	}
	f, old, err := loadOwn(o.Path, o.Cluster.Name)
	if err != nil {
		return false, err
	}
	before, err := clientcmd.Write(*f)
	if err != nil {
		return false, fmt.Errorf("read %s: %w", o.Path, err)
	}
	have, lost := old.credentials(f), lostAccess(f, old, o.Cluster, fresh)
	if !o.Renew && lasts(have, fresh, time.Now()) {
		fresh.Cert, fresh.Key = have.Cert, have.Key
	}
	after, err := update(f, old, o, fresh)
	if err != nil {
		return false, err
	}
	target := o.Path
	if resolved, err := filepath.EvalSymlinks(target); err == nil {
		target = resolved
	}
	if fi, err := os.Stat(target); err == nil && fi.Mode().Perm()&0o077 == 0 && bytes.Equal(before, after) {
		return false, nil
	}
	if lost != "" {
		kept, err := atomicfile.KeepIfOther(target, after)
		if err != nil {
			return false, fmt.Errorf("keep a copy of %s: %w", o.Path, err)
		}
		if kept != "" && o.Warnings != nil {
			fmt.Fprintf(o.Warnings, "warning: %s was for %s; it is replaced, and a copy is in %s\n", plain.Word(o.Path), lost, plain.Word(kept))
		}
	}
	err = atomicfile.MkdirWrite(target, after, 0o600, 0o700)
	return err == nil, err
}

// lostAccess names what f was for, and no longer is once it has the fresh credentials for c; empty: nothing is lost.
func lostAccess(f *api.Config, old settings, c *config.Cluster, fresh pki.Kubeconfig) string {
	switch {
	case old.Cluster == "":
		return ""
	case !shareCA(old.credentials(f).CA, fresh.CA):
		return "a cluster with other keys"
	case !old.hasMasterOf(c):
		return "other masters"
	case old.User != fresh.User:
		return "the user " + plain.Word(old.User)
	}
	for _, name := range old.names() {
		if context := f.Contexts[name]; context != nil && context.AuthInfo != old.certificateUser() && context.AuthInfo != old.pluginUser() {
			return "the user " + plain.Word(context.AuthInfo)
		}
	}
	return ""
}

// parsePrinted reads what hactl kubeconfig prints on a master. Since 0.4.0, the user's entry there has the name of the
// context, USER@CLUSTER.
func parsePrinted(data []byte) (pki.Kubeconfig, error) {
	k, err := pki.ParseKubeconfig(data)
	if err != nil {
		return k, fmt.Errorf("read what the master printed: %w", err)
	}
	if f, err := clientcmd.Load(data); err == nil && f.CurrentContext == k.User {
		k.User = strings.TrimSuffix(k.User, "@"+k.Cluster)
	}
	return k, nil
}

// Render returns a kubeconfig that works anywhere, without hactl: it has a context for each master, and the
// current one is the control-plane endpoint, or else the first master. It uses only o.Cluster and o.Admin.
// It cannot use the forwarder, whose plugin must know the file that has the key.
func Render(o Options) ([]byte, error) {
	k, err := parsePrinted(o.Admin)
	if err != nil {
		return nil, err
	}
	return update(api.NewConfig(), settings{}, Options{Cluster: o.Cluster}, k)
}

func (o Options) complete() (_ Options, err error) {
	if o.Getenv == nil {
		o.Getenv = os.Getenv
	}
	if o.hactl, err = os.Executable(); err != nil {
		return o, fmt.Errorf("find hactl's own binary: %w", err)
	}
	if o.hactl, err = filepath.Abs(o.hactl); err != nil {
		return o, err
	}
	o.Path, err = filepath.Abs(cmp.Or(o.Path, DefaultPath(o.Getenv, o.Cluster.Name)))
	return o, err
}

// loadOwn reads the file that Write is about to replace. A missing or empty file has no entries.
func loadOwn(path, cluster string) (*api.Config, settings, error) {
	data, err := os.ReadFile(path)
	empty := err == nil && len(bytes.TrimSpace(data)) == 0 && isRegular(path)
	if errors.Is(err, fs.ErrNotExist) || empty {
		return api.NewConfig(), settings{}, nil
	}
	if err != nil {
		return nil, settings{}, fmt.Errorf("read the kubeconfig: %w", err)
	}
	f, s, err := parse(data)
	if err != nil || s.Cluster != cluster {
		return nil, settings{}, exitcode.Errorf(exitcode.Refused, "%s exists, and is not a kubeconfig that hactl wrote for %s", path, cluster).
			WithHint(anotherFile)
	}
	if name := s.foreignEntry(f); name != "" {
		return nil, settings{}, exitcode.Errorf(exitcode.Refused,
			"in %s, the entry %s does not have the CA of hactl's other entries: it may be another cluster's", path, plain.Word(name)).
			WithHint(anotherFile)
	}
	return f, s, nil
}

const anotherFile = "name another file, or rename this one; kubectl reads several, as in KUBECONFIG=~/.kube/config:FILE"

func isRegular(path string) bool {
	fi, err := os.Stat(path)
	return err == nil && fi.Mode().IsRegular()
}

// lasts reports whether have's certificate is as good as fresh's. Each master has its own, so without this the
// file would change with the master that was asked.
func lasts(have, fresh pki.Kubeconfig, now time.Time) bool {
	a, errA := tls.X509KeyPair(have.Cert, have.Key)
	b, errB := tls.X509KeyPair(fresh.Cert, fresh.Key)
	if errA != nil || errB != nil {
		return false
	}
	old, next := a.Leaf, b.Leaf
	same := bytes.Equal(have.CA, fresh.CA) && bytes.Equal(old.AuthorityKeyId, next.AuthorityKeyId) && bytes.Equal(old.RawSubject, next.RawSubject)
	worthRenewing := old.NotAfter.Sub(now) <= pki.DefaultRenewBefore && next.NotAfter.After(old.NotAfter)
	return same && !worthRenewing
}

// shareCA reports whether two bundles have a certificate in common, as those of one cluster do.
func shareCA(a, b []byte) bool {
	for block, rest := pem.Decode(a); block != nil; block, rest = pem.Decode(rest) {
		if bytes.Contains(b, bytes.TrimSpace(pem.EncodeToMemory(block))) {
			return true
		}
	}
	return false
}
