package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/rewrite"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
)

func secretsCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "secrets",
		Usage: "change the key with which Secrets are encrypted in etcd",
		Subcommands: []*cli.Command{{
			Name:  "rotate",
			Usage: "encrypt every Secret with a new key",
			Description: "Runs on any master; without --yes it only says what it would do. Nothing is restarted.\n" +
				"If it is interrupted, run it again on any master. Refused (exit code 3) while a master is unavailable.",
			Flags: append(rotateFlags(time.Hour), &cli.StringFlag{
				Name: "kms", EnvVars: []string{"HACTL_KMS"},
				Usage: "encrypt with the KMS v2 plugin that listens at `unix:///PATH` on every master; without this flag, with a key in a file",
			}),
			Action: func(c *cli.Context) error { return secretsRotate(c, e) },
		}},
	}
}

const secretsPlan = `A new key for the Secrets in etcd, in stages that every master confirms:
  trust   every master can read with the new key, too                            a minute
  issue   every master uses it, and every Secret is encrypted again              a minute or more
          etcd's history with the old key is removed                             5 to 10 minutes
  alone   no master accepts the old key any more                                 a minute
Users, workers and pods need nothing. If you keep copies of encryption.yaml outside the backups, replace them. Old
backups contain the old key, and can be restored.`

func secretsRotate(c *cli.Context, e *env) error {
	if err := noArguments(c); err != nil {
		return err
	}
	var written rewrite.Secrets
	var clean int64 // the etcd revision since which every Secret uses the new key
	return rotate{
		what: master.EncryptionRotation, plan: secretsPlan, done: "every Secret is encrypted with the new key alone",
		begin: func(r *rotating) (rotation.Order, error) { return beginEncryption(r, c.String("kms")) },
		renew: func(ctx context.Context, r *rotating, o rotation.Order) (string, error) {
			if clean == 0 {
				var err error
				if written.API, written.URL, err = r.api(); err != nil {
					return "", err
				}
				defer written.API.CloseIdleConnections()
				written.Etcd = r.etcd
				written.Folder = path.Join("/", cmp.Or(r.cluster.APIServer.ExtraArgs["etcd-prefix"], "registry"), "secrets") + "/"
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
	}.run(c, e)
}

// encryptAll rewrites the Secrets that are not encrypted as the order wants.
func encryptAll(ctx context.Context, s *rewrite.Secrets, o rotation.Order) (int64, error) {
	for _, text := range o.Files {
		as, err := kube.EncryptedAs(text)
		if err != nil {
			return 0, err
		}
		return s.Run(ctx, as)
	}
	return 0, fmt.Errorf("the order contains no key")
}

// beginEncryption makes the new key, or uses that of the plugin that listens at kms.
func beginEncryption(r *rotating, kms string) (rotation.Order, error) {
	if kms != "" {
		path, unix := strings.CutPrefix(kms, "unix://")
		if fi, err := os.Stat(path); !unix || err != nil || fi.Mode()&os.ModeSocket == 0 {
			return rotation.Order{}, exitcode.Errorf(exitcode.Usage, "--kms %s: no plugin listens there", kms).WithHint("--kms unix:///run/kms.sock, with a plugin that listens there on every master")
		}
	}
	if r.cluster.Kubernetes.Minor() < kube.ReportsEncryption {
		return rotation.Order{}, exitcode.Errorf(exitcode.Refused, "API servers before v1.%d do not report which key they use, and these are %s",
			kube.ReportsEncryption, r.cluster.Kubernetes.Version).WithHint("upgrade Kubernetes first: hactl upgrade plan --from FOLDER")
	}
	if file := r.cluster.APIServer.ExtraArgs["encryption-provider-config"]; file != "" {
		return rotation.Order{}, exitcode.Errorf(exitcode.Refused, "the API servers use your own encryption file, %s", file).
			WithHint("change the key in it on every master: https://kubernetes.io/docs/tasks/administer-cluster/encrypt-data/#rotating-a-decryption-key")
	}
	file := kube.EncryptionFile(r.layout)
	now, err := os.ReadFile(file)
	if err != nil {
		return rotation.Order{}, pki.WithHint(err)
	}
	known, used, alone, err := kube.ChangeEncryption(now, kms)
	if err != nil {
		return rotation.Order{}, exitcode.Errorf(exitcode.Refused, "%s: %w", file, err).WithHint("hactl only changes a file that it made itself")
	}
	return rotation.Begin(master.EncryptionFiles(now), master.EncryptionFiles(known), master.EncryptionFiles(used), master.EncryptionFiles(alone)), nil
}
