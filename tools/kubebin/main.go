// Command kubebin makes sure that a set of programs exists, and prints the directory that contains
// it.
//
//	go run ./tools/kubebin [--link PATH] [--where] [--download] [kube|node|cni|before|between|addons|optional|conformance|kubeadm|oldetcd|kwok|peers|containerd|s3]
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/binaries/progress"
	"github.com/hactl/hactl/test/programs"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr, os.Getenv)
	stop()
	exitcode.Print(os.Stderr, "kubebin", err)
	os.Exit(exitcode.Of(err))
}

const usage = `kubebin makes sure that a set of programs exists, and prints the folder that holds it.

  kubebin [FLAGS] [SET]

SET is kube (the default: the Kubernetes components), node (the kubelet of the
same release) or cni (the CNI plugins); for tests also before (the components of
the oldest tested release), between and betweennode (the release before), next (a patch release), addons,
optional, collector, victorialogs, cilium, cloud, cnpg and certmanager (those in the lab's images),
conformance (Kubernetes' suite), kubeadm, kwok (simulated nodes), peers and
oldetcd (stock etcd), containerd (version 2) or s3 (an S3 server). It is built
from source once and kept in the cache. A release of Kubernetes that has been
downloaded before is used instead.

  HACTL_KUBE_BIN=DIR           use the programs in DIR (HACTL_NODE_BIN and so on alike)
  KUBE=source                  always use the build from source
  KUBE=release                 download the official Kubernetes release, or fail
  HACTL_KUBE_RELEASE_URL=URL   from there (default https://dl.k8s.io/release)
  HACTL_CACHE=DIR              the cache (default: hactl in the user's cache folder)

Flags:
`

func run(ctx context.Context, args []string, stdout, stderr io.Writer, getenv func(string) string) error {
	fl := flag.NewFlagSet("kubebin", flag.ContinueOnError)
	fl.SetOutput(io.Discard)
	link := fl.String("link", "", "make `PATH` a symbolic link to the directory")
	where := fl.Bool("where", false, "only print the directory, build nothing")
	download := fl.Bool("download", false, "download Kubernetes, and build it only if its release cannot be reached")
	arch := fl.String("arch", "", "programs for this kind of `MACHINE`, amd64 or arm64 (default: this one's)")
	version := fl.String("version", "", "with --download or KUBE=release: download Kubernetes `VERSION` instead of the pinned one")
	root := fl.String("root", "", "hactl's repository (default: the one around the working directory)")
	if err := fl.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			fmt.Fprint(stderr, usage)
			fl.SetOutput(stderr)
			fl.PrintDefaults()
			return nil
		}
		return exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("kubebin --help")
	}
	if fl.NArg() > 1 {
		return exitcode.Errorf(exitcode.Usage, "one set at a time, got %q", fl.Args()).WithHint("kubebin --help")
	}
	if *root == "" {
		dir, err := programs.FindRoot(".")
		if err != nil {
			return exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("run it in a clone, or give --root DIR")
		}
		*root = dir
	}
	set, err := setNamed(fl.Arg(0), *root)
	if err != nil {
		return err
	}
	if other := "v" + strings.TrimPrefix(*version, "v"); *version != "" && other != set.Version && set.Released {
		if *download && getenv("KUBE") == "" {
			getenv = releaseOnly(getenv)
		}
		if getenv("KUBE") != "release" {
			return exitcode.Errorf(exitcode.Usage, "only Kubernetes %s can be built from source", set.Version).WithHint("KUBE=release downloads any version")
		}
		set.Version = other
	}
	out := progress.Printer{W: stderr, Name: "kubebin", Terminal: progress.IsTerminal(stderr, getenv)}
	store, err := programs.New(programs.Config{Arch: *arch, Progress: out, Getenv: getenv, Download: *download})
	if err != nil {
		return err
	}
	find := store.Find
	if *where {
		find = store.Where
	}
	dir, err := find(ctx, set)
	if err != nil {
		return err
	}
	if *link != "" && !*where {
		if err := programs.Link(*link, dir); err != nil {
			return err
		}
	}
	_, err = fmt.Fprintln(stdout, dir)
	return err
}

// releaseOnly is getenv with KUBE=release.
func releaseOnly(getenv func(string) string) func(string) string {
	return func(name string) string {
		if name == "KUBE" {
			return "release"
		}
		return getenv(name)
	}
}

func setNamed(name, root string) (programs.Set, error) {
	switch name {
	case "", "kube":
		return programs.Kube(root)
	case "node":
		return programs.Node(root)
	case "next":
		return programs.NextPatch(programs.Kube)(root)
	case "before":
		return programs.Before(root)
	case "between":
		return programs.Between(root)
	case "betweennode":
		return programs.BetweenNode(root)
	case "cni":
		return programs.CNI(root)
	case "addons":
		return programs.Addons(root)
	case "optional":
		return programs.Optional(root)
	case "collector":
		return programs.Collector(root)
	case "victorialogs":
		return programs.VictoriaLogs(root)
	case "cilium":
		return programs.Cilium(root)
	case "cloud":
		return programs.Cloud(root)
	case "cnpg":
		return programs.CNPG(root)
	case "certmanager":
		return programs.CertManager(root)
	case "conformance":
		return programs.Conformance(root)
	case "kubeadm":
		return programs.Kubeadm(root)
	case "kwok":
		return programs.KWOK(root)
	case "oldetcd":
		return programs.OldEtcd(root)
	case "peers":
		return programs.Peers(root)
	case "containerd":
		return programs.Containerd(root)
	case "s3":
		return programs.S3(root)
	default:
		return programs.Set{}, exitcode.Errorf(exitcode.Usage, "no set %q", name).WithHint("kube, node, cni, next, before, between, betweennode, addons, optional, collector, victorialogs, cilium, cloud, cnpg, certmanager, conformance, kubeadm, oldetcd, kwok, peers, containerd or s3")
	}
}
