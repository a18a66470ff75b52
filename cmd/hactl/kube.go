package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/kube/binaries/progress"
	"github.com/hactl/hactl/internal/ops/bootstrap"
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
				Description: "VERSION defaults to that of cluster.yaml, or else to the one that this hactl was tested with. The official release comes\n" +
					"from dl.k8s.io, and each binary's checksum is verified. --from names a mirror instead, kubernetes-server-linux-*.tar.gz,\n" +
					"or a directory: one with the binaries, the unpacked archive, or a copy of a mirror.\n\n" +
					"They go where hactl looks for them: for root to kubernetes.binDir, which the masters' units use, for other users to\n" +
					"~/.local/share/hactl/kube, for `hactl dev up`. With --root DIR they go below DIR. On a master they go to\n" +
					"binDir/VERSION, and it keeps its version until `hactl upgrade apply`. Prints the directory.",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "from", EnvVars: []string{"HACTL_FROM"}, TakesFile: true, Usage: "`DIR`, archive or https address; default: https://dl.k8s.io/release"},
					&cli.StringFlag{Name: "to", TakesFile: true, Usage: "put them into `DIR`"},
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
				Action: func(c *cli.Context) error { return kubeLs(c, e) },
			},
		},
	}
}

// clusterOrDefault is the machine's configuration, or the defaults if it has none.
func clusterOrDefault(c *cli.Context) (cluster *config.Cluster, there bool, err error) {
	cluster, err = config.Load(layoutOf(c))
	if errors.Is(err, fs.ErrNotExist) {
		return config.Default(), false, nil
	}
	return cluster, err == nil, err
}

// mastersKube is the directory of the masters' binaries: kubernetes.binDir, always below --root.
func mastersKube(c *cli.Context, cluster *config.Cluster) (string, error) {
	dir := cluster.Kubernetes.BinDir
	if c.String("root") == "" {
		return dir, nil
	}
	root, err := filepath.Abs(c.String("root"))
	if err != nil {
		return "", err
	}
	if inside, err := filepath.Rel(root, dir); err == nil && filepath.IsLocal(inside) {
		return dir, nil
	}
	return layout.Layout{Root: root}.Under(dir), nil
}

// ownKube is where users other than root keep Kubernetes' binaries (XDG base directories).
func ownKube(getenv func(string) string) string {
	data := cmp.Or(getenv("XDG_DATA_HOME"), filepath.Join(getenv("HOME"), ".local", "share"))
	return filepath.Join(data, "hactl", "kube")
}

// devKube is the directory from which `dev up` takes Kubernetes' binaries. It is the first one that
// has them: the directory kube beside hactl, then the user's own, then the masters'.
func devKube(hactl string, getenv func(string) string) string {
	masters := config.Default().Kubernetes
	folders := []string{filepath.Join(filepath.Dir(hactl), "kube"), ownKube(getenv), masters.BinDir, binaries.Kept(masters.BinDir, masters.Version)}
	for _, dir := range folders {
		if _, err := os.Stat(filepath.Join(dir, "kube-apiserver")); err == nil {
			return dir
		}
	}
	return folders[0]
}

func kubeGet(c *cli.Context, e *env) error {
	if c.NArg() > 1 {
		return exitcode.Errorf(exitcode.Usage, "one version at a time, got %q", c.Args().Slice()).WithHint("hactl kube get --help")
	}
	cluster, there, err := clusterOrDefault(c)
	if err != nil {
		return err
	}
	o := binaries.Order{Version: c.Args().First(), From: c.String("from"), To: c.String("to")}
	if o.Version == "" && (o.From == "" || o.Remote()) {
		o.Version = cluster.Kubernetes.Version
	}
	switch {
	case o.To != "":
		o.To, err = filepath.Abs(o.To)
	case c.String("root") != "" || os.Geteuid() == 0:
		o.To, err = mastersKube(c, cluster)
	default:
		o.To, err = filepath.Abs(ownKube(e.getenv))
	}
	if err != nil {
		return err
	}
	if err := o.Check(); err != nil {
		return err
	}
	l := layoutOf(c)
	o.ByVersion = there && sameDir(o.To, cluster.Kubernetes.BinDir) && (isMember(l) || bootstrap.ReadSpare(l) != nil)
	if c.Bool("dry-run") {
		if o.ByVersion {
			o.To = binaries.Kept(o.To, cmp.Or(o.Version, "VERSION"))
		}
		fmt.Fprintf(e.stderr, "would put %s for %s/%s from %s into %s\n",
			strings.TrimSpace("Kubernetes "+o.Version), runtime.GOOS, runtime.GOARCH, binaries.Redacted(o.From), o.To)
		return nil
	}
	store := binaries.New(binaries.Config{Name: "hactl", Stderr: e.stderr, Terminal: progress.IsTerminal(os.Stderr, e.getenv)})
	version, err := store.Get(c.Context, o)
	if err != nil {
		return err
	}
	if o.ByVersion {
		o.To = binaries.Kept(o.To, version)
	}
	fmt.Fprintf(e.stderr, "Kubernetes %s is in %s\n", version, o.To)
	switch {
	case o.ByVersion && version == cluster.Kubernetes.Version:
		fmt.Fprintln(e.stderr, "nothing was restarted; if this master lacked these binaries: hactl bootstrap")
	case o.ByVersion:
		fmt.Fprintf(e.stderr, "this master keeps %s; to upgrade the cluster: hactl upgrade plan --from %s\n", cluster.Kubernetes.Version, plain.Word(o.To))
	case there && o.To == cluster.Kubernetes.BinDir && version != cluster.Kubernetes.Version:
		fmt.Fprintf(e.stderr, "cluster.yaml has kubernetes.version: %s; to run this one on the master, change it to %s and run hactl bootstrap\n", cluster.Kubernetes.Version, version)
	}
	if c.String("to") == "" && c.String("root") != "" && !o.ByVersion && o.To != cluster.Kubernetes.BinDir {
		fmt.Fprintln(e.stderr, "to run them on a master below --root, set kubernetes.binDir in its cluster.yaml to this directory; hactl dev up takes it as --kube-bin")
	}
	_, err = fmt.Fprintln(e.stdout, o.To)
	return err
}

// sameDir reports whether two paths name one directory, which need not exist.
func sameDir(a, b string) bool {
	fa, errA := os.Stat(a)
	fb, errB := os.Stat(b)
	return filepath.Clean(a) == filepath.Clean(b) || errA == nil && errB == nil && os.SameFile(fa, fb)
}

// kubeFolder is one directory of `kube ls -o json`: a contract.
type kubeFolder struct {
	binaries.Folder
	UsedBy []string `json:"usedBy"` // bootstrap, dev
}

func kubeLs(c *cli.Context, e *env) error {
	if err := noArguments(c); err != nil {
		return err
	}
	asJSON, err := wantsJSON(c, "table")
	if err != nil {
		return err
	}
	cluster, there, err := clusterOrDefault(c)
	if err != nil {
		return err
	}
	masters, err := mastersKube(c, cluster)
	if err != nil {
		return err
	}
	self, err := hactlProgram()
	if err != nil {
		return err
	}
	dev := devKube(self, e.getenv)
	folders := []string{masters, dev, filepath.Join(filepath.Dir(self), "kube"), ownKube(e.getenv)}
	if there { // the master runs the binaries that cluster.yaml names, even outside --root
		folders = slices.Insert(folders, 0, cluster.Kubernetes.BinDir)
	}
	for _, version := range binaries.Versions(folders[0]) {
		folders = append(folders, binaries.Kept(folders[0], version))
	}
	found := []kubeFolder{}
	for i, dir := range folders {
		if slices.ContainsFunc(found, func(f kubeFolder) bool { return f.Path == dir }) {
			continue
		}
		f := kubeFolder{Folder: binaries.Look(c.Context, dir), UsedBy: []string{}}
		if dir == cluster.Kubernetes.BinDir {
			f.UsedBy = append(f.UsedBy, "bootstrap")
		}
		if dir == dev {
			f.UsedBy = append(f.UsedBy, "dev")
		}
		if len(f.Programs) > 0 || i == 0 {
			found = append(found, f)
		}
	}
	if asJSON {
		return writeJSON(e.stdout, map[string]any{"folders": found})
	}
	var rows plain.Rows
	rows.Add("DIRECTORY", "VERSION", "USED BY", "NOTE")
	for _, f := range found {
		rows.Add(f.Path, dash(f.Version()), dash(strings.Join(f.UsedBy, ", ")), dash(kubeNote(f)))
	}
	return plain.Table(e.stdout, rows)
}

// kubeNote says what is wrong with a directory.
func kubeNote(f kubeFolder) string {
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
