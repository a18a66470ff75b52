package hosts

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/test/hosts/internal/wire"
)

// Config describes a lab. The zero value is a lab of three hosts that ends with the calling process.
type Config struct {
	// Name is the lab's unique name, a DNS label of at most 20 characters. Default: a random one.
	Name string
	// Hosts is the number of hosts, 1 to 200. Default: the number of Names, or 3 if there are none.
	Hosts int
	// Names are the hosts' names, DNS labels of at most 12 characters. Default m1,
	// m2, …
	Names []string
	// Suite is the hosts' Debian release, one of Suites. Default bookworm.
	Suite string
	// Packages are additional Debian packages for the hosts. Each set of packages needs its own tree
	// in Cache, which takes half a minute to create, once.
	Packages []string
	// Binds are files and folders of the machine that every host sees.
	Binds []Bind
	// NspawnArgs are additional arguments for systemd-nspawn, such as --system-call-filter=… for a
	// container runtime.
	NspawnArgs []string
	// Volumes are directories of each host that are not on its overlay but on the file system of Dir,
	// so that the host can make overlays in them.
	Volumes []string
	// Routed gives each host an IPv6 address, and Observer as its gateway and name server. Observer
	// neither forwards packets nor answers queries.
	Routed bool
	// CgroupV1 gives each host a group in the machine's cgroup v1 hierarchies, if it has any. A host
	// that mounts them can measure and limit CPU and memory.
	CgroupV1 bool
	// Environment has NAME=VALUE, without spaces, for all units and commands on the hosts.
	Environment []string
	// NoSync makes syncs return at once, except in Volumes. A power cut loses nothing either way.
	NoSync bool
	// Disks is a snapshot that Lab.Save has made. The hosts boot from copies of their disks in it.
	Disks string
	// Detach keeps the lab after the calling process has ended, until Down is called.
	Detach bool
	// Dir contains a folder for each lab, with the hosts' disks. Its file system must support being
	// the upper layer of an overlay. Default $HACTL_LAB_DIR or /var/lib/hactl-lab.
	Dir string
	// Cache contains the trees from which hosts are made. Default $HACTL_LAB_CACHE or
	// /var/cache/hactl-lab.
	Cache string
	// Program is the path of the lab command, which runs as guard and as keeper. By default it is
	// built from this module; then the working directory must be in the module.
	Program string
	Logger  *slog.Logger // nil: nothing is logged
}

// Bind is a file or folder of the machine, Source, that every host sees at Target. Both are absolute
// paths.
type Bind = wire.Bind

// Suites are the Debian releases that hosts can have, with systemd 247, 252 and 257.
var Suites = []string{"bullseye", "bookworm", "trixie"}

const (
	defaultHosts = 3
	defaultSuite = "bookworm"
	defaultDir   = "/var/lib/hactl-lab"
	defaultCache = "/var/cache/hactl-lab"
	// maxDir leaves room for the longest socket path (sockaddr_un has 108 bytes).
	maxDir = 60
)

// withDefaults returns a copy of c with all defaults filled in, or an error with everything that is
// wrong with c.
func (c Config) withDefaults() (Config, error) {
	if c.Name == "" {
		c.Name = "t" + strings.ToLower(rand.Text()[:8])
	}
	c.Hosts = cmp.Or(c.Hosts, len(c.Names), defaultHosts)
	c.Names, c.Binds = slices.Clone(c.Names), slices.Clone(c.Binds)
	if len(c.Names) == 0 {
		for i := range min(max(c.Hosts, 0), wire.MaxHosts) {
			c.Names = append(c.Names, fmt.Sprintf("m%d", i+1))
		}
	}
	c.Suite = cmp.Or(c.Suite, defaultSuite)
	c.Dir = cmp.Or(c.Dir, os.Getenv("HACTL_LAB_DIR"), defaultDir)
	c.Cache = cmp.Or(c.Cache, os.Getenv("HACTL_LAB_CACHE"), defaultCache)
	if c.Logger == nil {
		c.Logger = logging.Discard()
	}
	return c, c.validate()
}

func (c Config) validate() error {
	label := regexp.MustCompile(`^[a-z]([a-z0-9-]*[a-z0-9])?$`)
	pkg := regexp.MustCompile(`^[a-z0-9][a-z0-9+.-]+$`)
	var errs []error
	fault := func(path, format string, args ...any) {
		errs = append(errs, fmt.Errorf("%s: %w", path, fmt.Errorf(format, args...)))
	}
	if !label.MatchString(c.Name) || len(c.Name) > 20 {
		fault("Name", "%q is not a DNS label of at most 20 characters", c.Name)
	}
	if c.Hosts < 1 || c.Hosts > wire.MaxHosts {
		fault("Hosts", "%d is not between 1 and %d", c.Hosts, wire.MaxHosts)
	} else if c.Hosts != len(c.Names) {
		fault("Hosts", "%d, but there are %d Names", c.Hosts, len(c.Names))
	}
	for i, name := range c.Names {
		switch {
		case !label.MatchString(name) || len(name) > 12:
			fault(fmt.Sprintf("Names[%d]", i), "%q is not a DNS label of at most 12 characters", name)
		case name == wire.Observer || name == "keeper":
			fault(fmt.Sprintf("Names[%d]", i), "%q is the lab's own", name)
		case slices.Index(c.Names, name) != i:
			fault(fmt.Sprintf("Names[%d]", i), "%q is there twice", name)
		}
	}
	if !slices.Contains(Suites, c.Suite) {
		fault("Suite", "%q is none of %s", c.Suite, strings.Join(Suites, ", "))
	}
	for i, p := range c.Packages {
		if !pkg.MatchString(p) {
			fault(fmt.Sprintf("Packages[%d]", i), "%q is not the name of a Debian package", p)
		}
	}
	for i, b := range c.Binds {
		if !filepath.IsAbs(b.Source) {
			fault(fmt.Sprintf("Binds[%d].Source", i), "%q is not an absolute path", b.Source)
		}
		if !filepath.IsAbs(b.Target) || strings.ContainsAny(b.Target, `:\`) {
			fault(fmt.Sprintf("Binds[%d].Target", i), `%q is not an absolute path without ":" and "\"`, b.Target)
		}
	}
	for i, v := range c.Volumes {
		if !filepath.IsAbs(v) || strings.ContainsAny(v, `:\`) {
			fault(fmt.Sprintf("Volumes[%d]", i), `%q is not an absolute path without ":" and "\"`, v)
		}
	}
	for path, dir := range map[string]string{"Dir": c.Dir, "Cache": c.Cache} {
		if !filepath.IsAbs(dir) || len(dir) > maxDir || filepath.Clean(dir) == "/" {
			fault(path, "%q is not an absolute path of at most %d characters below /", dir, maxDir)
		}
	}
	return errors.Join(errs...)
}
