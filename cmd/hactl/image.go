package main

import (
	"cmp"
	"fmt"
	"runtime"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/cri"
	"github.com/hactl/hactl/internal/ops/image"
)

func imageCommand(e *env) *cli.Command {
	selecting := func(more ...cli.Flag) []cli.Flag {
		return append([]cli.Flag{
			rootFlag(),
			&cli.StringFlag{Name: "config", Aliases: []string{"f"}, TakesFile: true, Usage: "read `FILE` instead of the machine's cluster.yaml"},
			&cli.StringSliceFlag{Name: "addon", Usage: "also the images of the built-in add-on `NAME`, if cluster.yaml does not turn it on"},
			&cli.StringFlag{Name: "kube", Usage: "the images for Kubernetes `VERSION`, before an upgrade; empty: kubernetes.version"},
		}, more...)
	}
	return &cli.Command{
		Name:  "image",
		Usage: "bring container images to nodes without Internet access",
		Subcommands: []*cli.Command{
			{
				Name: "ls", Usage: "list the images that the configuration needs", ArgsUsage: "[IMAGE…]",
				Flags:  selecting(&cli.BoolFlag{Name: "mirrored", Usage: "after each name, print the one that it must have in images.mirror"}, jsonFlag("text")),
				Action: func(c *cli.Context) error { return imageLs(c, e) },
			},
			{
				Name: "bundle", Usage: "pull these images, and your own, into one OCI archive", ArgsUsage: "FILE [IMAGE…]",
				Description: "Needs no container runtime. Pulls from images.mirror if that is set, with the logins in Docker's config.json.",
				Flags: selecting(
					&cli.StringFlag{Name: "arch", Usage: "the nodes' architecture `ARCH`: amd64 or arm64; empty: this machine's"},
					&cli.BoolFlag{Name: "no-mirror", Usage: "pull from each image's own registry"}, dryRunFlag(), yesFlag()),
				Action: func(c *cli.Context) error { return imageBundle(c, e) },
			},
			{
				Name: "import", Usage: "load archives into this machine's containerd, and pin their images", ArgsUsage: "FILE…",
				Description: "FILE is from hactl image bundle or docker save, and may be compressed with gzip, zstd or bzip2; - is stdin.\n" +
					"Works before the machine has joined a cluster.",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "runtime-socket", Value: cri.Sockets()[0], TakesFile: true, Usage: "`PATH` of containerd's socket"}, dryRunFlag(),
				},
				Action: func(c *cli.Context) error { return imageImport(c, e) },
			},
		},
	}
}

// selectedImages returns the configuration that the flags describe, and its images with the user's own.
func selectedImages(c *cli.Context, e *env, own []string) (*config.Cluster, []image.Image, error) {
	cluster, err := loadCluster(c.String("config"), layoutOf(c))
	if err != nil {
		return nil, nil, err
	}
	all, err := image.List(cluster, image.Selection{Addons: c.StringSlice("addon"), Images: own, Kubernetes: c.String("kube")})
	if !c.Bool("no-mirror") {
		for _, text := range image.Collisions(all) {
			fmt.Fprintln(e.stderr, "warning:", text)
		}
	}
	return cluster, all, err
}

func imageLs(c *cli.Context, e *env) error {
	cluster, all, err := selectedImages(c, e, c.Args().Slice())
	switch {
	case err != nil:
		return err
	case asJSON(c):
		return writeJSON(e.stdout, map[string]any{"images": all})
	case c.Bool("mirrored") && cluster.Images.Mirror == "" && len(cluster.Images.Mirrors) == 0:
		return exitcode.Errorf(exitcode.Usage, "the configuration names no mirror").WithHint("set images.mirror in cluster.yaml")
	}
	for _, i := range all {
		if !c.Bool("mirrored") {
			fmt.Fprintln(e.stdout, i.Name)
		} else if i.Mirrored != "" {
			fmt.Fprintln(e.stdout, i.Name, i.Mirrored)
		}
	}
	return nil
}

func imageBundle(c *cli.Context, e *env) error {
	if !c.Args().Present() {
		return exitcode.Errorf(exitcode.Usage, "want the file to write").WithHint("hactl image bundle images.tar")
	}
	cluster, all, err := selectedImages(c, e, c.Args().Tail())
	if err != nil {
		return err
	}
	o := image.BundleOptions{
		File: c.Args().First(), Images: all, Arch: cmp.Or(c.String("arch"), runtime.GOARCH), DryRun: c.Bool("dry-run"),
		Confirm: confirmer(c, e, refuseUnattended), Progress: plain.Messages(e.stderr),
	}
	if !c.Bool("no-mirror") {
		o.From = cluster.Images
	}
	bytes, err := image.Bundle(c.Context, o)
	if err != nil || e.declined {
		return err
	}
	verb := "has"
	if o.DryRun {
		verb = "would have"
	}
	fmt.Fprintf(e.stdout, "%s %s %d images for %s, %s; on each node: hactl image import %s\n",
		plain.Line(o.File), verb, len(all), o.Arch, size(bytes), plain.Word(o.File))
	return nil
}

func imageImport(c *cli.Context, e *env) error {
	if !c.Args().Present() {
		return exitcode.Errorf(exitcode.Usage, "want an archive").WithHint("hactl image import images.tar")
	}
	o := image.ImportOptions{Files: c.Args().Slice(), Stdin: e.stdin, Socket: c.String("runtime-socket"), DryRun: c.Bool("dry-run"), Progress: e.stderr}
	result, err := image.Import(c.Context, o)
	if err != nil {
		return err
	}
	verb := "imported and pinned"
	switch {
	case o.DryRun:
		verb = "would import"
	case result.Unpinned != "":
		verb = "imported"
		defer fmt.Fprintf(e.stderr, "warning: %s\n", result.Unpinned)
	}
	for _, name := range result.Names {
		fmt.Fprintln(e.stdout, verb, name)
	}
	return nil
}
