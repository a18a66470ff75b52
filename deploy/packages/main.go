// Command packages builds hactl's packages, .deb, .rpm and .tar.gz, from the description in
// packages.yaml.
//
//	packages.yaml ──┐
//	go build ───────┤
//	kubebin ────────┼──▶ a folder for each architecture ──nfpm──▶ dist/*.deb *.rpm *.tar.gz *.cdx.json SHA256SUMS
//	programs' help ─┘
//
// Two runs for one commit, with the same Go release and KUBE=source or KUBE=release, produce identical files:
// all times are the commit's, and nothing depends on the machine that builds them.
// It is a separate module, so that hactl itself has few dependencies.
//
// With -key and -url it also writes dist/repository: signed copies for apt and dnf, and install.sh.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "packages:", err)
		os.Exit(1)
	}
}

// options are the flags.
type options struct {
	out        string   // folder
	arches     []string // in Go's notation; for macOS after "darwin-"
	formats    []string // deb, rpm, tar.gz
	only       []string // packages; empty: all
	version    string   // instead of the one from git
	kubernetes string   // instead of the pinned version
	release    bool     // refuse to build anything but a tag
	key        string   // for gpg; empty: no repositories
	url        string   // where the repositories will be served
}

func parse(args []string) (options, error) {
	fl := flag.NewFlagSet("packages", flag.ContinueOnError)
	list := func(name, value, usage string) func() []string {
		s := fl.String(name, value, usage)
		return func() []string { return strings.FieldsFunc(*s, func(r rune) bool { return r == ',' || r == ' ' }) }
	}
	out := fl.String("out", "dist", "`FOLDER` for the packages, in hactl's repository")
	arches := list("arch", "amd64,arm64,darwin-amd64,darwin-arm64", "kinds of machines")
	formats := list("formats", "deb,rpm,tar.gz", "kinds of packages")
	only := list("only", "", "`NAMES` of packages (default: all)")
	version := fl.String("version", "", "call them `VERSION`, to try an upgrade (default: the tag's, or the commit's)")
	kubernetes := fl.String("kubernetes", "", "download and pack Kubernetes `VERSION` (default: the one in kube/go.mod)")
	release := fl.Bool("release", false, "refuse everything but a tagged commit without changes; needs -key and -url")
	key := fl.String("key", "", "write repositories, signed with this `KEY` of gpg's keyring")
	url := fl.String("url", "", "the `URL` at which the folder repository will be served")
	if err := fl.Parse(args); err != nil {
		return options{}, err
	}
	if fl.NArg() > 0 {
		return options{}, fmt.Errorf("no arguments are taken, got %q", fl.Args())
	}
	o := options{
		out: *out, arches: arches(), formats: formats(), only: only(), version: *version, release: *release,
		kubernetes: *kubernetes, key: *key, url: strings.TrimRight(*url, "/"),
	}
	if o.kubernetes != "" && !regexp.MustCompile(`^v?1\.\d+\.\d+(-[0-9a-z.]+)?$`).MatchString(o.kubernetes) {
		return options{}, fmt.Errorf("-kubernetes %q: want a full version, such as v1.37.4", o.kubernetes)
	}
	return o, o.checkRepository()
}

func run(ctx context.Context, args []string) error {
	o, err := parse(args)
	if err != nil {
		return err
	}
	root, err := filepath.Abs(filepath.Join("..", ".."))
	if err != nil {
		return err
	}
	if !filepath.IsAbs(o.out) {
		o.out = filepath.Join(root, o.out)
	}
	var repo *repository
	if o.key != "" { // first, since the rest takes minutes
		if repo, err = newRepository(ctx, o); err != nil {
			return err
		}
	}
	b := &build{root: root, options: o}
	if b.stage, err = os.MkdirTemp("", "hactl-packages-"); err != nil {
		return err
	}
	defer os.RemoveAll(b.stage)
	if err := b.findOut(ctx); err != nil {
		return err
	}
	wanted, err := descriptions("packages.yaml", b.getenv)
	if err != nil {
		return err
	}
	if err := errors.Join(os.MkdirAll(o.out, 0o755), removeEarlier(o.out)); err != nil {
		return err
	}
	var made []string
	for _, arch := range o.arches {
		if cpu, ok := strings.CutPrefix(arch, darwin); ok {
			files, err := b.forMacOS(ctx, cpu)
			if err != nil {
				return fmt.Errorf("hactl for %s: %w", arch, err)
			}
			made = append(made, files...)
			continue
		}
		if err := b.fill(ctx, arch); err != nil {
			return fmt.Errorf("%s: %w", arch, err)
		}
		for _, d := range wanted {
			if !b.wants(d.Name) {
				continue
			}
			files, err := b.pack(d, arch)
			if err != nil {
				return fmt.Errorf("%s for %s: %w", d.Name, arch, err)
			}
			made = append(made, files...)
		}
	}
	if err := writeSums(o.out, made); err != nil || repo == nil {
		return err
	}
	return repo.write(ctx, made)
}
