package plan

import (
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/mod/semver"
)

// The packages that machines need.
const (
	Hactl = "hactl"
	Kube  = "hactl-kube"
	Node  = "hactl-node"
)

// Package is a .deb or .rpm file.
type Package struct {
	File
	Name, Format, Arch string
	Version            string // see Version
}

// Catalog has the packages that can be uploaded.
type Catalog []Package

var (
	debName = regexp.MustCompile(`^(hactl|hactl-kube|hactl-node)_(\d[^_]*)_(\w+)\.(deb)$`)
	rpmName = regexp.MustCompile(`^(hactl|hactl-kube|hactl-node)-(\d[^-]*)-[^-]+\.(\w+)\.(rpm)$`)
)

// PackageOf reads a file's name, as make packages writes it.
func PackageOf(f File) (Package, bool) {
	for _, form := range []*regexp.Regexp{debName, rpmName} {
		if m := form.FindStringSubmatch(filepath.Base(f.Path)); m != nil && semver.IsValid(Version(m[2])) {
			return Package{File: f, Name: m[1], Version: Version(m[2]), Arch: Arch(m[3]), Format: m[4]}, true
		}
	}
	return Package{}, false
}

// Version returns the semantic version for that of a package: v0.3.0-rc1 for 0.3.0~rc1-1.
func Version(ofPackage string) string {
	v, _, _ := strings.Cut(ofPackage, "-")
	return "v" + strings.Replace(v, "~", "-", 1)
}

// Arch returns Go's name for an architecture of uname or rpm.
func Arch(name string) string {
	return strings.NewReplacer("x86_64", "amd64", "aarch64", "arm64").Replace(name)
}

// newest returns the newest package of a name for a machine that is not newer than limit; empty: any.
func (c Catalog) newest(name string, f Facts, limit string) (best Package, found bool) {
	for _, p := range c {
		fits := p.Name == name && p.Format == f.Format && p.Arch == f.Arch
		tooNew := limit != "" && older(limit, p.Version)
		better := !found || older(best.Version, p.Version)
		if fits && !tooNew && better {
			best, found = p, true
		}
	}
	return best, found
}

// update returns that package if the machine has an older version.
func (c Catalog) update(name string, f Facts, limit string) []Package {
	if p, found := c.newest(name, f, limit); found && f.Installed[name] != "" && older(f.Installed[name], p.Version) {
		return []Package{p}
	}
	return nil
}

// kube returns the package with exactly that Kubernetes, unless the machine has it, or there is none.
func (c Catalog) kube(f Facts, version string) []Package {
	if p, found := c.newest(Kube, f, version); found && p.Version == version && f.Installed[Kube] != version {
		return []Package{p}
	}
	return nil
}

func older(a, b string) bool { return semver.Compare(a, b) < 0 }

func sameMinor(a, b string) bool { return semver.MajorMinor(a) == semver.MajorMinor(b) }
