package adopt

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/ops/adopt/plan"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/rotate"
	"github.com/hactl/hactl/internal/ops/steps"
)

// Commit makes the adoption final for all masters, lets podmaster alone elect on this master, and returns when
// the Secrets are encrypted.
func Commit(ctx context.Context, cfg converge.Config) (*Result, error) {
	return run(ctx, cfg, func(s *session) ([]steps.Step, error) {
		switch {
		case s.before == nil && exists(s.layout.Adopted()):
			return nil, nil
		case s.before == nil, s.before.Stage != adopted && s.before.Stage != committed:
			return nil, exitcode.Errorf(exitcode.Refused, "hactl has not taken this master over").WithHint("hactl adopt apply")
		}
		return []steps.Step{
			{Name: "decide", Do: s.decide},
			{Name: "elections", Do: s.endElections},
			{Name: "encrypt", Do: s.encrypt},
			{Name: "finish", Do: s.settle},
		}, nil
	})
}

func (s *session) decide(ctx context.Context) (string, error) {
	if s.cfg.Confirm != nil && s.before.Stage != committed {
		yes, err := s.cfg.Confirm("After this, kubeadm cannot have cluster " + s.cluster.Name + " back. Commit?")
		if err != nil {
			return "", err
		}
		if !yes {
			return "", exitcode.Errorf(exitcode.Refused, "it was not confirmed")
		}
	}
	return "there is no way back", s.enter(ctx, committed)
}

func (s *session) endElections(ctx context.Context) (string, error) {
	if err := mounts.Remove(s.layout.AdoptionDropIn()); err != nil {
		return "", err
	}
	if err := atomicfile.SyncDir(s.layout.ConfigDropIns()); err != nil {
		return "", err
	}
	return "podmaster alone decides who runs scheduler and controller manager", s.bootstrap(ctx)
}

func (s *session) encrypt(ctx context.Context) (string, error) {
	switch {
	case s.cluster.APIServer.ExtraArgs[plan.EncryptionFlag] != "":
		return "the cluster keeps its own encryption", nil
	case s.cluster.Kubernetes.Minor() < kube.ReportsEncryption:
		return "Secrets are NOT encrypted: upgrade Kubernetes, then run hactl secrets rotate", nil
	}
	o := rotate.Options{Layout: s.layout, Timeout: 24 * time.Hour, Command: "hactl adopt commit", Progress: s.inner().Progress} // ctx limits it
	return "every Secret in etcd is encrypted", rotate.FirstKey(ctx, o, s.SayWaiting)
}

func (s *session) settle(context.Context) (string, error) {
	if err := errors.Join(s.copyKeys(), removeBarrier(s.layout.Under(s.before.Pods[plan.Etcd].Data))); err != nil {
		return "", err
	}
	return s.layout.Adopted() + " has a copy of the keys, and the snapshot from before, whose Secrets are not encrypted", s.finish(s.layout.Adopted())
}

// copyKeys copies the directory that kubeadm reset empties. On a single master, or after a reset of all,
// nothing else would have its keys, not even the one that opens the backups.
func (s *session) copyKeys() error {
	return filepath.WalkDir(s.layout.PKI()+"/", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasPrefix(entry.Name(), ".") { // the agent may be writing such a temporary file
			return err
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return atomicfile.MkdirWrite(filepath.Join(s.dir(), "pki", strings.TrimPrefix(path, s.layout.PKI())), data, 0o600, 0o700)
	})
}
