package main

import (
	"cmp"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/backup/snapshot"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/dev"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/restore"
)

// devRestoreFlags are the flags with which dev up starts a new cluster from a backup.
func devRestoreFlags() []cli.Flag {
	return []cli.Flag{
		envFile("restore", "start a new cluster from a backup: `FILE`, dir:///directory, s3://bucket/prefix or an etcd snapshot"),
		identityFlag("the key `FILE` that opens the backup"),
		envFile("pki", "the cluster's keys for an etcd snapshot: a `DIR` like kubeadm's /etc/kubernetes/pki; default: this machine's"),
		encryptionFlag(),
		toFlag("with --restore: restore"), skipTestFlag(),
	}
}

// devRestore is the backup from which dev up starts; nil without one. The returned func closes
// it.
func devRestore(c *cli.Context, e *env) (*dev.Restore, func(), error) {
	from := c.String("restore")
	if to, err := momentOf(c, "to"); err != nil {
		return nil, nil, err
	} else if to != nil && from == "" {
		return nil, nil, exitcode.Errorf(exitcode.Usage, "--to goes with --restore").WithHint("--restore DESTINATION --identity KEY --to MOMENT")
	}
	if from == "" {
		return nil, func() {}, nil
	}
	if !restore.IsSnapshot(from) && snapshot.InDirectory(from) == "" && c.String("identity") == "" && c.String("pki") == "" {
		return nil, nil, exitcode.Errorf(exitcode.Usage, "--restore needs the key that opens the backup").WithHint("--identity FILE, as hactl backup key printed it")
	}
	src, err := restore.Open(c.Context, converge.Config{Layout: layoutOf(c), File: c.String("config"), Progress: e.stderr}, restoreFrom(c, e, from))
	if err != nil {
		return nil, nil, err
	}
	backup, err := dev.FromBackup(src)
	if err != nil {
		src.Close()
		return nil, nil, err
	}
	return backup, src.Close, nil
}

// devMaster returns the master of hactl dev whose files are below l, and the --dir that commands
// for it need. An empty name means that there is none.
func devMaster(l layout.Layout, e *env) (name, dir string) {
	f, name := devDirectory(l)
	if f == nil {
		return "", ""
	}
	return name, dirHint(f, e)
}

// nameOf is the master that --name gives, or else the one of hactl dev whose files are below
// --root; empty: neither.
func nameOf(c *cli.Context, e *env) string {
	dev, _ := devMaster(layoutOf(c), e)
	return cmp.Or(c.String("name"), dev)
}

// startCommand is the command that starts the master whose files are below l, and lets the others
// of hactl dev join it.
func startCommand(l layout.Layout, e *env) string {
	const start = "systemctl start hactl.target"
	if name, dir := devMaster(l, e); name != "" {
		return "hactl dev up" + dir
	}
	if !systemdRuns(l) {
		return start + ", on the machine to which these files belong"
	}
	return start
}
