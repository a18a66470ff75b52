package kubeconfig

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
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
	Hactl       string              // this binary; default: os.Executable
	Getenv      func(string) string // default: os.Getenv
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
// end, and what kubectl config has set. If the file was for another cluster of the same name, or for other masters, a copy stays
// beside it. It refuses a file that it has not written.
func Write(o Options) (changed bool, err error) {
	if o, err = o.complete(); err != nil {
		return false, err
	}
	fresh, err := pki.ParseKubeconfig(o.Admin)
	if err != nil {
		return false, fmt.Errorf("read what the master printed: %w", err)
	}
	f, old, err := loadOwn(o.Path, o.Cluster.Name)
	if err != nil {
		return false, err
	}
	before, err := clientcmd.Write(*f)
	if err != nil {
		return false, fmt.Errorf("read %s: %w", o.Path, err)
	}
	have := old.credentials(f)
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
	if old.Cluster != "" && (old.User != fresh.User || !shareCA(have.CA, fresh.CA) || !old.hasMasterOf(o.Cluster)) {
		if err := atomicfile.KeepCopy(target); err != nil {
			return false, fmt.Errorf("keep a copy of %s: %w", o.Path, err)
		}
	}
	err = atomicfile.MkdirWrite(target, after, 0o600, 0o700)
	return err == nil, err
}

// Render returns a kubeconfig that works anywhere, without hactl: it has a context for each master, and the
// current one is the control-plane endpoint, or else the first master. It uses only o.Cluster and o.Admin.
// It cannot use the forwarder, whose plugin must know the file that has the key.
func Render(o Options) ([]byte, error) {
	k, err := pki.ParseKubeconfig(o.Admin)
	if err != nil {
		return nil, fmt.Errorf("read what the master printed: %w", err)
	}
	return update(api.NewConfig(), settings{}, Options{Cluster: o.Cluster}, k)
}

func (o Options) complete() (_ Options, err error) {
	if o.Getenv == nil {
		o.Getenv = os.Getenv
	}
	if o.Hactl == "" {
		if o.Hactl, err = os.Executable(); err != nil {
			return o, fmt.Errorf("find hactl's own binary: %w", err)
		}
	}
	if o.Hactl, err = filepath.Abs(o.Hactl); err != nil {
		return o, err
	}
	o.Path, err = filepath.Abs(cmp.Or(o.Path, DefaultPath(o.Getenv, o.Cluster.Name)))
	return o, err
}

// loadOwn reads the file that Write is about to replace. A missing or empty one has no entries.
func loadOwn(path, cluster string) (*api.Config, settings, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(bytes.TrimSpace(data)) == 0 && isRegular(path) {
		return api.NewConfig(), settings{}, nil
	}
	if err != nil {
		return nil, settings{}, fmt.Errorf("read the kubeconfig: %w", err)
	}
	f, s, err := parse(data)
	if err != nil || s.Cluster != cluster {
		return nil, settings{}, exitcode.Errorf(exitcode.Refused, "%s exists, and is not a kubeconfig that hactl wrote for %s", path, cluster).
			WithHint("move it away, or name another file")
	}
	return f, s, nil
}

func isRegular(path string) bool {
	fi, err := os.Stat(path)
	return err == nil && fi.Mode().IsRegular()
}
