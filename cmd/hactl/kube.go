package main

import (
	"cmp"
	"fmt"
	"os"
	"runtime"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/kube/binaries/progress"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/worker"
)

func kubeCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "kube",
		Usage: "download Kubernetes' binaries, and list those on this machine",
		Subcommands: []*cli.Command{
			{
				Name:      "get",
				Usage:     "download kube-apiserver, kube-scheduler, kube-controller-manager and kubectl, and verify them",
				ArgsUsage: "[VERSION]",
				Description: "VERSION defaults to that of cluster.yaml, or else to " + config.Default().Kubernetes.Version +
					", the default of hactl/v1alpha1. The official release comes\n" +
					"from dl.k8s.io, and each binary's checksum is verified. --from names a mirror instead, kubernetes-server-linux-*.tar.gz,\n" +
					"or a directory: one with the binaries, the unpacked archive, or a copy of a mirror.\n\n" +
					"They go where hactl looks for them: for root to kubernetes.binDir, which the masters' units use, for other users to\n" +
					"~/.local/share/hactl/kube, for `hactl dev up`. With --root DIR they go below DIR. On a master they go to\n" +
					"binDir/VERSION, and it keeps its version until `hactl upgrade apply`. Prints the directory.\n\n" +
					"With --kubelet it gets only the kubelet, into " + layout.DownloadedKubelets + "/VERSION, and prints its path; --from takes no archive\n" +
					"then. A node keeps its kubelet until `hactl join --worker --kubelet VERSION`. Any other machine joins with the new one.",
				Flags: []cli.Flag{
					envFile("from", "`DIR`, archive or https address; default: https://dl.k8s.io/release"),
					&cli.StringFlag{Name: "to", TakesFile: true, Usage: "put them into `DIR`"},
					&cli.BoolFlag{Name: "kubelet", Usage: "get the kubelet of VERSION instead, for a node"},
					dryRunFlag(),
					rootFlag(),
				},
				Action: func(c *cli.Context) error { return kubeGet(c, e) },
			},
			{
				Name:  "ls",
				Usage: "list the directories that have Kubernetes' binaries, with their versions and who uses them",
				Description: "With -o json: {\"folders\": [{\"folder\", \"programs\": [{\"name\", \"version\", \"problem\"}], \"missing\": [NAME],\n" +
					"\"usedBy\": [\"bootstrap\", \"dev\"]}]}.",
				Flags:  []cli.Flag{jsonFlag("table"), rootFlag()},
				Before: noArguments,
				Action: func(c *cli.Context) error { return kubeLs(c, e) },
			},
		},
	}
}

func kubeGet(c *cli.Context, e *env) error {
	if c.NArg() > 1 {
		return exitcode.Errorf(exitcode.Usage, "one version at a time, got %q", c.Args().Slice()).WithHint("hactl kube get --help")
	}
	m, err := local.ReadKubeDirs(layoutOf(c), e.getenv)
	if err != nil {
		return err
	}
	via := m.Cluster.ProxyConfig()
	if node, err := worker.Read(layoutOf(c)); err == nil && !node.Master && node.Settings != nil { // a worker's cluster.yaml has no proxy
		via = node.Settings.Proxy
	}
	store := binaries.New(binaries.Config{Name: "hactl", Stderr: e.stderr, Terminal: progress.IsTerminal(os.Stderr, e.getenv), HTTP: via.Client()})
	if c.Bool("kubelet") {
		return kubeGetKubelet(c, e, store)
	}
	o, err := m.Complete(binaries.Request{Version: c.Args().First(), From: c.String("from"), To: c.String("to")})
	if err != nil {
		return err
	}
	if c.Bool("dry-run") {
		if o.ByVersion {
			o.To = binaries.Kept(o.To, cmp.Or(o.Version, "VERSION"))
		}
		fmt.Fprintf(e.stderr, "would put %s for %s/%s from %s into %s\n",
			strings.TrimSpace("Kubernetes "+o.Version), runtime.GOOS, runtime.GOARCH, binaries.Redacted(o.From), o.To)
		return nil
	}
	version, err := store.Get(c.Context, o)
	if err != nil {
		return err
	}
	if o.ByVersion {
		o.To = binaries.Kept(o.To, version)
	}
	fmt.Fprintf(e.stderr, "Kubernetes %s is in %s\n", version, o.To)
	switch {
	case o.ByVersion && version == m.Cluster.Kubernetes.Version:
		fmt.Fprintln(e.stderr, "nothing was restarted; if this master lacked these binaries: hactl bootstrap")
	case o.ByVersion:
		fmt.Fprintf(e.stderr, "this master keeps %s; to upgrade the cluster: hactl upgrade plan --from %s\n", m.Cluster.Kubernetes.Version, plain.Word(o.To))
	case m.Configured && o.To == m.Cluster.Kubernetes.BinDir && version != m.Cluster.Kubernetes.Version:
		fmt.Fprintf(e.stderr, "cluster.yaml has kubernetes.version: %s; to run this one on the master, change it to %s and run hactl bootstrap\n",
			m.Cluster.Kubernetes.Version, version)
	}
	if c.String("to") == "" && c.String("root") != "" && !o.ByVersion && o.To != m.Cluster.Kubernetes.BinDir {
		fmt.Fprintln(e.stderr, "to run them on a master below --root, set kubernetes.binDir in its cluster.yaml to this directory; "+
			"hactl dev up takes it as --kube-bin")
	}
	_, err = fmt.Fprintln(e.stdout, o.To)
	return err
}

func kubeGetKubelet(c *cli.Context, e *env, store *binaries.Store) error {
	o := binaries.Request{Version: c.Args().First(), From: c.String("from")}
	if o.Version == "" || c.IsSet("to") {
		return exitcode.Errorf(exitcode.Usage, "--kubelet needs a version, and does not go with --to").WithHint("hactl kube get --kubelet VERSION")
	}
	if err := o.Check(); err != nil {
		return err
	}
	if c.Bool("dry-run") {
		fmt.Fprintf(e.stderr, "would get kubelet %s for %s/%s from %s, unless this machine has it\n",
			o.Version, runtime.GOOS, runtime.GOARCH, binaries.Redacted(o.From))
		return nil
	}
	path, chosen, err := worker.GetKubelet(c.Context, layoutOf(c), store, o)
	if err != nil {
		return err
	}
	if chosen {
		fmt.Fprintf(e.stderr, "this machine will join with kubelet %s\n", o.Version)
	} else {
		fmt.Fprintf(e.stderr, "this node keeps its kubelet; to switch, drain it, and run: hactl join --worker --kubelet %s\n", o.Version)
	}
	_, err = fmt.Fprintln(e.stdout, path)
	return err
}

func kubeLs(c *cli.Context, e *env) error {
	m, err := local.ReadKubeDirs(layoutOf(c), e.getenv)
	if err != nil {
		return err
	}
	self, err := hactlBinary()
	if err != nil {
		return err
	}
	found, err := m.List(c.Context, self)
	if err != nil {
		return err
	}
	if asJSON(c) {
		return writeJSON(e.stdout, map[string]any{"folders": found})
	}
	rows := plain.Rows{{"DIRECTORY", "VERSION", "USED BY", "NOTE"}}
	for _, f := range found {
		rows.Add(f.Path, plain.OrDash(f.Version()), plain.OrDash(strings.Join(f.UsedBy, ", ")), plain.OrDash(kubeNote(f)))
	}
	return plain.Table(e.stdout, rows)
}

// kubeNote says what is wrong with a directory.
func kubeNote(f local.KubeDir) string {
	var notes []string
	switch {
	case len(f.Programs) == 0:
		return "empty; hactl kube get --to DIR fills it"
	case len(f.Missing) > 0:
		notes = append(notes, "without "+strings.Join(f.Missing, ", "))
	}
	for _, p := range f.Programs {
		switch {
		case p.Problem != "":
			notes = append(notes, p.Name+" "+p.Problem)
		case f.Version() == "":
			notes = append(notes, p.Name+" "+p.Version)
		}
	}
	return strings.Join(notes, "; ")
}
