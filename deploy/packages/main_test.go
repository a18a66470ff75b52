package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/blakesmith/ar"
	rpmutils "github.com/sassoftware/go-rpmutils"
)

var update = flag.Bool("update", false, "write testdata/contents anew")

func contentOf(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func put(t *testing.T, path string, data []byte) {
	t.Helper()
	if err := write(path, data); err != nil {
		t.Fatal(err)
	}
}

// staged returns a build with a small program instead of the real ones, and texts that only contain
// their names.
func staged(t *testing.T) *build {
	t.Helper()
	b := &build{
		options: options{out: t.TempDir(), formats: []string{"deb", "rpm", "tar.gz"}},
		stage:   t.TempDir(), version: "1.2.3-git20261219180028.g0123456", kube: "1.36.3", time: time.Date(2026, 12, 19, 18, 0, 28, 0, time.UTC),
	}
	dir := filepath.Join(b.stage, "arm64")
	if err := os.CopyFS(filepath.Join(dir, "files"), os.DirFS("files")); err != nil {
		t.Fatal(err)
	}
	small := filepath.Join(t.TempDir(), "program")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-buildvcs=false", "-ldflags", "-s -w", "-o", small, "./testdata/program").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	program := contentOf(t, small)
	for _, name := range slices.Concat(programsOf("hactl"), programsOf("hactl-kube"), programsOf("hactl-node")) {
		put(t, filepath.Join(dir, name), program)
	}
	for _, name := range []string{
		"completion/hactl.bash", "completion/hactl.zsh", "completion/hactl.fish", "man/hactl.8.gz", "man/hactl-lb.8.gz", "man/podmaster.8.gz",
		"units/podmaster@.service", "copyright/hactl", "copyright/hactl-kube", "copyright/hactl-node", "copyright/hactl-lb", "copyright/podmaster",
		"doc/CHANGELOG.md", "doc/docs/guarantees.md", "doc/docs/podmaster.md", "doc/docs/dashboard.png", "doc/docs/reference/config.md",
	} {
		put(t, filepath.Join(dir, name), []byte(name+"\n"))
	}
	return b
}

// packAll builds all packages, and returns the names of their files.
func packAll(t *testing.T, b *build) []string {
	t.Helper()
	wanted, err := descriptions("packages.yaml", b.getenv)
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(".") // pack changes the working directory
	var made []string
	for _, d := range wanted {
		files, err := b.pack(d, "arm64")
		if err != nil {
			t.Fatal(err)
		}
		made = append(made, files...)
	}
	if err := writeSums(b.out, made); err != nil {
		t.Fatal(err)
	}
	return made
}

// testdata/contents lists the files in the packages, with modes, links and scripts. The packages'
// versions there contain a "~", with which dpkg and rpm sort a build between two releases before
// the next one.
func TestContents(t *testing.T) {
	golden, err := filepath.Abs("testdata/contents")
	if err != nil {
		t.Fatal(err)
	}
	b := staged(t)
	var got strings.Builder
	for _, name := range packAll(t, b) {
		if strings.HasSuffix(name, ".json") {
			continue
		}
		data := contentOf(t, filepath.Join(b.out, name))
		fmt.Fprintf(&got, "%s\n", name)
		for _, line := range list(t, name, data) {
			fmt.Fprintf(&got, "    %s\n", line)
		}
	}
	if *update {
		put(t, golden, []byte(got.String()))
	}
	want, err := os.ReadFile(golden)
	if err != nil || got.String() != string(want) {
		t.Errorf("%v; got\n%s", err, got.String())
	}
}

// A second run in another folder produces identical files.
func TestReproducible(t *testing.T) {
	home, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	sums := func() map[string]string {
		t.Chdir(home)
		b := staged(t)
		all := map[string]string{}
		for _, name := range append(packAll(t, b), sumsFile) {
			data := contentOf(t, filepath.Join(b.out, name))
			all[name] = fmt.Sprintf("%x", sha256.Sum256(data))
		}
		return all
	}
	first, second := sums(), sums()
	if len(first) != 5*4+1 {
		t.Errorf("made %d files", len(first))
	}
	for name, sum := range first {
		if second[name] != sum {
			t.Errorf("%s differs", name)
		}
	}
}

func TestTheManualsLinksWorkInThePackage(t *testing.T) {
	dir := t.TempDir()
	if err := copyPages(filepath.Join("..", ".."), dir); err != nil {
		t.Fatal(err)
	}
	link := regexp.MustCompile(`\]\(([^):#]+)[)#]`)
	err := filepath.WalkDir(filepath.Join(dir, "docs"), func(page string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(page) != ".md" {
			return err
		}
		text, err := os.ReadFile(page)
		for _, m := range link.FindAllStringSubmatch(string(text), -1) {
			if _, err := os.Stat(filepath.Join(filepath.Dir(page), m[1])); err != nil {
				t.Errorf("%s: %v", filepath.Base(page), err)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestModulesOf(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	modules, golang, err := modulesOf(filepath.Dir(self), []string{filepath.Base(self)}, "1.36.3")
	if err != nil || len(golang) != 1 || !strings.HasPrefix(golang[0], "1.") {
		t.Fatalf("%q, %v", golang, err)
	}
	if !slices.ContainsFunc(modules, func(m debug.Module) bool { return m.Path == "github.com/goreleaser/nfpm/v2" }) {
		t.Errorf("nfpm is not among %v", modules)
	}
}

func list(t *testing.T, name string, data []byte) (lines []string) {
	t.Helper()
	switch {
	case strings.HasSuffix(name, ".deb"):
		r := ar.NewReader(bytes.NewReader(data))
		for {
			h, err := r.Next()
			if errors.Is(err, io.EOF) {
				return lines
			}
			if err != nil {
				t.Fatal(err)
			}
			if strings.HasSuffix(h.Name, ".tar.gz") {
				lines = append(lines, listTar(t, r, strings.HasPrefix(h.Name, "control"))...)
			}
		}
	case strings.HasSuffix(name, ".rpm"):
		r, err := rpmutils.ReadRpm(bytes.NewReader(data))
		if err != nil {
			t.Fatal(err)
		}
		files, err := r.Header.GetFiles()
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			lines = append(lines, line(f.Name(), f.Linkname(), fs.FileMode(f.Mode()&0o777), f.Mode()&0o170000 == 0o040000))
		}
		for tag, what := range map[int]string{rpmutils.PREIN: "prein", rpmutils.POSTIN: "postin", rpmutils.PREUN: "preun", rpmutils.POSTUN: "postun"} {
			if r.Header.HasTag(tag) {
				lines = append(lines, "script "+what)
			}
		}
		required, _ := r.Header.GetStrings(rpmutils.REQUIRENAME) // a package may require nothing
		for _, name := range required {
			if !strings.HasPrefix(name, "rpmlib(") {
				lines = append(lines, "requires "+name)
			}
		}
		slices.Sort(lines)
		return lines
	default:
		return listTar(t, bytes.NewReader(data), false)
	}
}

func listTar(t *testing.T, r io.Reader, control bool) (lines []string) {
	t.Helper()
	z, err := gzip.NewReader(r)
	if err != nil {
		t.Fatal(err)
	}
	for archive := tar.NewReader(z); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return lines
		}
		if err != nil {
			t.Fatal(err)
		}
		name := "/" + strings.Trim(strings.TrimPrefix(h.Name, "."), "/")
		switch {
		case !control:
			lines = append(lines, line(name, h.Linkname, fs.FileMode(h.Mode&0o777), h.Typeflag == tar.TypeDir))
		case name == "/control" || name == "/conffiles":
			text, err := io.ReadAll(archive)
			if err != nil {
				t.Fatal(err)
			}
			for l := range strings.Lines(string(text)) {
				if !strings.HasPrefix(l, "Installed-Size:") {
					lines = append(lines, strings.TrimPrefix(name, "/")+"| "+strings.TrimSpace(l))
				}
			}
		case name != "/md5sums" && name != "/":
			lines = append(lines, "script "+strings.TrimPrefix(name, "/"))
		}
	}
}

func line(name, link string, perm fs.FileMode, dir bool) string {
	if dir {
		perm |= fs.ModeDir
	}
	if link != "" {
		return "l " + name + " -> " + link
	}
	return perm.String() + " " + name
}

func TestVersionOf(t *testing.T) {
	at := time.Date(2026, 12, 19, 18, 0, 28, 0, time.UTC)
	for name, tc := range map[string]struct {
		tags             []string
		changed, release bool
		want, err        string
	}{
		"a release":               {[]string{"latest", "v1.2.3"}, false, true, "1.2.3", ""},
		"between releases":        {nil, false, false, "1.2.3-git20261219180028.g0123456", ""},
		"a tag, but changes":      {[]string{"v1.2.3"}, true, false, "1.2.3-git20261219180028.g0123456", ""},
		"a release with changes":  {[]string{"v1.2.3"}, true, true, "", "changes that are in no commit"},
		"a release without a tag": {nil, false, true, "", "git tag -a v1.2.3"},
		"a release of another":    {[]string{"v1.3.0"}, false, true, "", "the tag is v1.3.0, but Release in internal/base/version/version.go says 1.2.3"},
	} {
		got, err := versionOf("v1.2.3", tc.tags, tc.changed, "0123456789abcdef", at, tc.release)
		if got != tc.want || (err == nil) != (tc.err == "") || err != nil && !strings.Contains(err.Error(), tc.err) {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}

func TestRemoveEarlier(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"a_1.deb", "kept"} {
		put(t, filepath.Join(dir, name), []byte("x"))
	}
	if err := errors.Join(removeEarlier(dir), writeSums(dir, []string{"a_1.deb"}), removeEarlier(dir)); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 || left[0].Name() != "kept" {
		t.Errorf("left %v, %v", left, err)
	}
	put(t, filepath.Join(dir, sumsFile), []byte("00  ../evil\n"))
	if err := removeEarlier(dir); err == nil {
		t.Error("a name with a path was taken")
	}
}

const someHelp = `NAME:
   tool sub - do it, - well

USAGE:
   tool sub [command options] NAME

DESCRIPTION:
   Two lines
   of a paragraph.

       tool sub --x 'a' \
   .dot

COMMANDS:
   first, f  what it does
   help, h   Shows a list of commands

OPTIONS:
   --flag value, -f value  text (default: "x")  [$TOOL_FLAG]
   --help, -h              show help
`

func TestManual(t *testing.T) {
	h := parseHelp(someHelp)
	if got := h.commands(); !slices.Equal(got, []string{"first"}) {
		t.Errorf("commands %q", got)
	}
	var got bytes.Buffer
	roff(&got, "tool-sub", h, true)
	const want = `.SH NAME
tool\-sub \- do it, \- well
.SH SYNOPSIS
.PP
.nf
tool sub [command options] NAME
.fi
.PP
.SH DESCRIPTION
Two lines
of a paragraph.
.PP
.PP
.nf
    tool sub \-\-x 'a' \e
.fi
.PP
\&.dot
.PP
.SH COMMANDS
.TP
\fBfirst, f\fR
what it does
.TP
\fBhelp, h\fR
Shows a list of commands
.PP
.SH OPTIONS
.TP
\fB\-\-flag value, \-f value\fR
text (default: "x")  [$TOOL_FLAG]
.TP
\fB\-\-help, \-h\fR
show help
`
	if got.String() != want {
		t.Errorf("got\n%s", got.String())
	}
}
