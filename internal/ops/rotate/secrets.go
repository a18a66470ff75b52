package rotate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
	"github.com/hactl/hactl/internal/units/systemd"
)

const secretsPlan = `A new key for the Secrets in etcd, in stages that every master confirms:
  trust   every master can read with the new key, too                            a minute
  issue   every master uses it, and every Secret is encrypted again              a minute or more
          etcd's history with the old key is removed                             5 to 10 minutes
  alone   no master accepts the old key any more                                 a minute
Users, workers and pods need nothing. If you keep copies of encryption.yaml outside the backups, replace them. Old
backups contain the old key, and can be restored.`

// Secrets encrypts every Secret in etcd with a new key. Nothing is restarted.
func Secrets(ctx context.Context, opts Options) (Report, error) { return secretsKey().run(ctx, opts) }

func secretsKey() key {
	var written rewriter
	var clean int64 // the etcd revision since which every Secret uses the new key
	return key{
		what: master.EncryptionRotation, plan: secretsPlan, done: "every Secret is encrypted with the new key alone",
		begin: beginEncryption,
		renew: func(ctx context.Context, r *session, o rotation.Spec) (string, error) {
			if clean == 0 {
				var err error
				if written.API, written.URL, err = r.api(); err != nil {
					return "", err
				}
				defer written.API.CloseIdleConnections()
				written.Etcd = r.etcd
				written.Prefix = path.Join("/", cmp.Or(r.cluster.APIServer.ExtraArgs["etcd-prefix"], "registry"), "secrets") + "/"
				if clean, err = encryptAll(ctx, &written, o); err != nil {
					return "", err
				}
				r.report.Renewed = written.Written
			}
			forgotten, err := written.Forgotten(ctx, clean)
			if err != nil || forgotten {
				return "", err
			}
			return fmt.Sprintf("%d Secrets were rewritten; waiting for etcd to compact the old versions", written.Written), nil
		},
	}
}

// encryptAll rewrites the Secrets that are not encrypted as the spec says.
func encryptAll(ctx context.Context, s *rewriter, o rotation.Spec) (int64, error) {
	for _, text := range o.Files {
		as, err := kube.EncryptedAs(text)
		if err != nil {
			return 0, err
		}
		return s.Run(ctx, as)
	}
	return 0, errors.New("the order contains no key")
}

// beginEncryption makes the new key, or uses that of the plugin that listens at Options.KMS.
func beginEncryption(r *session) (rotation.Spec, error) {
	if kms := r.KMS; kms != "" {
		path, unix := strings.CutPrefix(kms, "unix://")
		if fi, err := os.Stat(path); !unix || err != nil || fi.Mode()&os.ModeSocket == 0 {
			return rotation.Spec{}, exitcode.Errorf(exitcode.Usage, "--kms %s: no plugin listens there", kms).
				WithHint("--kms unix:///run/kms.sock, with a plugin that listens there on every master")
		}
		if systemd.SELinux("") && systemd.HiddenBySELinux(path) {
			return rotation.Spec{}, exitcode.Errorf(exitcode.Usage, "--kms %s: under SELinux, the API server does not see this part of /run", kms).
				WithHint("let the plugin listen elsewhere, and use --kms unix:///var/lib/kms/kms.sock")
		}
	}
	if r.cluster.Kubernetes.Served().Minor() < kube.ReportsEncryption {
		return rotation.Spec{}, exitcode.Errorf(exitcode.Refused, "API servers before v1.%d do not report which key they use, and these are %s",
			kube.ReportsEncryption, r.cluster.Kubernetes.Served().Version).WithHint("upgrade Kubernetes first: hactl upgrade plan --from DIR%s", r.Layout.RootFlag())
	}
	if file := r.cluster.APIServer.ExtraArgs["encryption-provider-config"]; file != "" {
		return rotation.Spec{}, exitcode.Errorf(exitcode.Refused, "the API servers use your own encryption file, %s", file).
			WithHint("change the key in it on every master: https://kubernetes.io/docs/tasks/administer-cluster/encrypt-data/#rotating-a-decryption-key")
	}
	file := kube.EncryptionFile(r.Layout)
	now, err := os.ReadFile(file)
	if err != nil {
		return rotation.Spec{}, pki.WithHint(err)
	}
	known, used, alone, err := kube.ChangeEncryption(now, r.KMS)
	if err != nil {
		return rotation.Spec{}, exitcode.Errorf(exitcode.Refused, "%s: %w", file, err).
			WithHint("edit it by hand, because hactl only changes a file that it made itself")
	}
	return rotation.Begin(master.EncryptionFiles(now), master.EncryptionFiles(known), master.EncryptionFiles(used), master.EncryptionFiles(alone)), nil
}
