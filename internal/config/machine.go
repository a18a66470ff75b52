package config

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/mod/semver"

	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/config/layout"
)

// Emulation is the older version of Kubernetes, such as v1.36.3, as which a master's components run
// between the two steps of a minor upgrade. Empty: as their own. It is the cluster's state and not part
// of cluster.yaml, so that no copy of that file can end it.
type Emulation struct {
	APIServer   string `json:"kubeAPIServer,omitempty"`
	Controllers string `json:"controllers,omitempty"`
}

// Emulating returns the Emulation in which all components run as version.
func Emulating(version string) Emulation { return Emulation{APIServer: version, Controllers: version} }

// Version returns the version that any of the components emulates; empty: none.
func (e Emulation) Version() string { return cmp.Or(e.Controllers, e.APIServer) }

// Emulated returns the older minor release that the master emulates; empty: none. A restore may have gone back
// to the emulated release, whose binaries then only emulate themselves.
func (k Kubernetes) Emulated() string {
	if v := k.Emulation.Version(); (Kubernetes{Version: v}).Minor() < k.Minor() {
		return v
	}
	return ""
}

// Effective returns the version whose APIs and stored formats the master has.
func (k Kubernetes) Effective() string { return cmp.Or(k.Emulation.Version(), k.Version) }

// Served returns the same for its API server alone, which a finalization changes first.
func (k Kubernetes) Served() Kubernetes {
	return Kubernetes{Version: cmp.Or(k.Emulation.APIServer, k.Version)}
}

// onMachine is what a master has recorded of its Kubernetes.
type onMachine struct {
	Version   string    `json:"version,omitempty"` // at the last bootstrap or upgrade
	Emulation Emulation `json:"emulation,omitzero"`
}

// KubernetesFile is the path of that record.
func KubernetesFile(l layout.Layout) string { return filepath.Join(l.State(), layout.KubernetesName) }

// readMachine ignores a record that it cannot read: only root can, and bootstrap writes it again.
func readMachine(l layout.Layout) (m onMachine) {
	m, _ = jsonfile.Read[onMachine](KubernetesFile(l))
	return m
}

func changeMachine(l layout.Layout, change func(*onMachine)) error {
	before := readMachine(l)
	m := before
	change(&m)
	if m == before {
		return nil
	}
	return jsonfile.Line.MkdirWrite(KubernetesFile(l), m)
}

// RecordKubernetesVersion records the version that the master runs, for files that name none.
func RecordKubernetesVersion(l layout.Layout, version string) error {
	return changeMachine(l, func(m *onMachine) { m.Version = version })
}

// ReadEmulation returns what the master's units are to emulate.
func ReadEmulation(l layout.Layout) Emulation { return readMachine(l).Emulation }

// RecordEmulation changes that.
func RecordEmulation(l layout.Layout, e Emulation) error {
	return changeMachine(l, func(m *onMachine) { m.Emulation = e })
}

// NamesVersion reports whether a file or its drop-ins set kubernetes.version. If not, a machine keeps
// the version that it has.
func NamesVersion(files ...string) bool { return namesVersion(os.ReadFile, files) }

func namesVersion(read func(name string) ([]byte, error), files []string) bool {
	sources, _ := readSources(read, files)
	_, c := decodeOver(func() *Cluster {
		c := Default()
		c.Kubernetes.Version = ""
		return c
	}, sources)
	return c.Kubernetes.Version != ""
}

// LoadOn is LoadFiles for the machine l. It adds the machine's Emulation and, if the files name no
// version of Kubernetes, the one that it runs: a new default must not change that.
func LoadOn(l layout.Layout, file string, dropIns ...string) (*Cluster, error) {
	c, err := LoadFiles(file, dropIns...)
	if err == nil {
		c.Kubernetes.addMachine(l, append([]string{file}, dropIns...))
	}
	return c, err
}

// LoadAsRun is LoadFrom for the files of a machine that ran this version of Kubernetes, which counts if
// they name none.
func LoadAsRun(read func(name string) ([]byte, error), files []string, version string) (*Cluster, error) {
	c, err := LoadFrom(read, files)
	if err == nil && Supported(version) && !namesVersion(read, files) {
		c.Kubernetes.Version = version
	}
	return c, err
}

func (k *Kubernetes) addMachine(l layout.Layout, files []string) {
	m := readMachine(l)
	if runs := cmp.Or(k.linked(l), m.Version); runs != k.Version && Supported(runs) && !NamesVersion(files...) {
		k.Version = runs
	}
	if (Kubernetes{Version: m.Emulation.Version()}).Minor() <= k.Minor() { // nothing emulates a later release
		k.Emulation = m.Emulation
	}
}

// Supported reports whether version is a release of Kubernetes that hactl can run.
func Supported(version string) bool {
	return kubeVersion.MatchString(version) && Kubernetes{Version: version}.Minor() >= oldestMinor
}

// linked returns the oldest stored version to which the components in BinDir link; empty: they do not.
// A master below a root directory only borrows binaries outside of it.
func (k Kubernetes) linked(l layout.Layout) (oldest string) {
	if l.Root != "" && !strings.HasPrefix(k.BinDir, l.Root+"/") {
		return ""
	}
	for _, name := range []string{"kube-apiserver", KubeControllerManager} {
		to, err := os.Readlink(filepath.Join(k.BinDir, name))
		v := filepath.Dir(to)
		if older := oldest == "" || semver.Compare(v, oldest) < 0; err == nil && kubeVersion.MatchString(v) && older {
			oldest = v
		}
	}
	return oldest
}
