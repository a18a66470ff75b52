package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
)

func etcdEnvCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "env",
		Usage: "print the environment variables that etcdctl and etcdutl need",
		Description: "    eval \"$(hactl etcd env)\"                      # fish: hactl etcd env | source\n" +
			"    etcdctl endpoint status --cluster -w table\n" +
			"    etcdutl hashkv \"$ETCD_DATA_DIR/member/snap/db\"   # etcdutl reads no environment, and needs a stopped member\n\n" +
			"The certificate is hactl's own: it may do everything except write Kubernetes' keys. Only users who can read the\n" +
			"master's keys can use it.",
		Flags:  []cli.Flag{rootFlag(), jsonFlag("table")},
		Before: noArguments,
		Action: func(c *cli.Context) error { return etcdEnv(c, e) },
	}
}

// etcdEnvJSON is the shape of env -o json (docs/reference/json.md).
type etcdEnvJSON struct {
	Endpoints []string `json:"endpoints"`
	CACert    string   `json:"cacert"`
	Cert      string   `json:"cert"`
	Key       string   `json:"key"`
	DataDir   string   `json:"dataDir"`
}

func etcdEnv(c *cli.Context, e *env) error {
	l := layoutOf(c)
	cluster, err := config.Load(l)
	if err != nil {
		return err
	}
	if l.Root != "" { // the printed paths must work in every directory
		if l.Root, err = filepath.Abs(l.Root); err != nil {
			return err
		}
	}
	files := etcdconf.ClientFiles(l)
	v := etcdEnvJSON{Endpoints: cluster.EtcdClientURLs(), CACert: files.CA, Cert: files.Cert, Key: files.Key, DataDir: l.EtcdData()}
	if f, err := os.Open(v.Key); err != nil {
		return exitcode.Errorf(exitcode.Failed, "read the key for etcd: %w", err).
			WithHint("on a master, as root: hactl etcd env; there hactl cert ls shows what it has")
	} else if err := f.Close(); err != nil {
		return err
	}
	if asJSON(c) {
		return writeEscapedJSON(e.stdout, v)
	}
	for _, kv := range [][2]string{
		{"ETCDCTL_ENDPOINTS", strings.Join(v.Endpoints, ",")},
		{"ETCDCTL_CACERT", v.CACert},
		{"ETCDCTL_CERT", v.Cert},
		{"ETCDCTL_KEY", v.Key},
		{"ETCD_DATA_DIR", v.DataDir},
	} {
		if _, err := fmt.Fprintf(e.stdout, "export %s=%s\n", kv[0], shellQuote(kv[1])); err != nil {
			return err
		}
	}
	return nil
}

// shellQuote quotes s as one word for every common shell.
func shellQuote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
