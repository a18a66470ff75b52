package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/files"
)

// darwin begins the values of -arch that mean macOS.
const darwin = "darwin-"

// forMacOS builds a .tar.gz with nothing but hactl and its licences, and returns the names of the files.
func (b *build) forMacOS(ctx context.Context, arch string) ([]string, error) {
	if !b.wants("hactl") || !slices.Contains(b.formats, "tar.gz") {
		return nil, nil
	}
	fmt.Fprintf(os.Stderr, "packages: compiling hactl for macOS on %s\n", arch)
	dir, programs := filepath.Join(b.stage, darwin+arch), []string{"hactl"}
	if err := b.goBuild(ctx, "darwin", arch, "", filepath.Join(dir, "hactl")); err != nil {
		return nil, err
	}
	if err := b.copyright(ctx, dir, "hactl", programs); err != nil {
		return nil, err
	}
	info := &nfpm.Info{MTime: b.time}
	info.Contents = files.Contents{
		{Source: filepath.Join(dir, "hactl"), Destination: "/hactl", FileInfo: &files.ContentFileInfo{Mode: 0o755}},
		{Source: filepath.Join(dir, "copyright", "hactl"), Destination: "/copyright", FileInfo: &files.ContentFileInfo{Mode: 0o644}},
	}
	var archive bytes.Buffer
	if err := tarball(info, &archive); err != nil {
		return nil, err
	}
	bill, err := b.bill(nfpm.Config{Info: nfpm.Info{Name: "hactl"}}, darwin+arch, programs)
	if err != nil {
		return nil, err
	}
	name := fmt.Sprintf("hactl_%s_darwin_%s", b.version, arch)
	if err := b.save(name+".tar.gz", archive.Bytes()); err != nil {
		return nil, err
	}
	return []string{name + ".tar.gz", name + ".cdx.json"}, b.save(name+".cdx.json", bill)
}
