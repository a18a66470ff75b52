package containerd

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/pelletier/go-toml/v2"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

const (
	pause = "registry.k8s.io/pause:3.10.2"
	cri   = `plugins."io.containerd.grpc.v1.cri"`
	runc  = cri + ".containerd.runtimes.runc"
	// debian has the settings of Debian's package, and a comment.
	debian = "version = 2\n# ours\n" + cri + ".cni.bin_dir = '/usr/lib/cni'\nplugins.'io.containerd.internal.v1.opt'.path = '/var/lib/containerd/opt'\n"
	// usual is what every file of version 2 gets.
	usual   = "version = 2\n" + cri + ".sandbox_image = '" + pause + "'\n" + cri + ".cni.bin_dir = '/opt/cni/bin'\n"
	systemd = runc + ".runtime_type = 'io.containerd.runc.v2'\n" + runc + ".options.SystemdCgroup = true\n"
)

var all = Needs{Pause: pause, PluginDir: "/opt/cni/bin", SystemdCgroup: true}

func TestMerge(t *testing.T) {
	const images, runtime = "plugins.'io.containerd.cri.v1.images'", "plugins.'io.containerd.cri.v1.runtime'"
	const gvisor = cri + ".containerd.default_runtime_name = 'runsc'\n" + cri + ".containerd.runtimes.runsc.runtime_type = 'io.containerd.runsc.v1'\n"
	const own = "version = 2\n" + cri + ".sandbox_image = 'example.com/pause:1'\n" + cri + ".cni.bin_dir = '/opt/cni/bin'\n" + runc + ".options.SystemdCgroup = false\n"
	for name, c := range map[string]struct{ have, want string }{
		"no file":                     {"", usual + systemd},
		"Debian's":                    {debian, usual + systemd + "plugins.'io.containerd.internal.v1.opt'.path = '/var/lib/containerd/opt'"},
		"Docker's":                    {"disabled_plugins = ['cri']\nroot = '/data'", usual + systemd + "disabled_plugins = []\nroot = '/data'"},
		"an older pause":              {"version = 2\n" + cri + ".sandbox_image = 'registry.k8s.io/pause:3.6'", usual + systemd},
		"the administrator's choices": {own, own},
		"another default runtime":     {"version = 2\n" + gvisor, usual + gvisor},
		"version 3": {
			"version = 3\ndisabled_plugins = ['io.containerd.cri.v1.runtime', 'io.containerd.snapshotter.v1.zfs']\n" + runtime + ".cni.bin_dirs = ['/usr/lib/cni']",
			"version = 3\ndisabled_plugins = ['io.containerd.snapshotter.v1.zfs']\n" + runtime + ".cni.bin_dirs = ['/opt/cni/bin', '/usr/lib/cni']\n" +
				images + ".pinned_images.sandbox = '" + pause + "'\n" + strings.ReplaceAll(systemd, cri, runtime),
		},
	} {
		m, err := merge([]byte(c.have), all)
		var got, want table
		if err != nil || toml.Unmarshal(m.text, &got) != nil || toml.Unmarshal([]byte(c.want), &want) != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %v\n%s\nwant\n%s", name, err, m.text, c.want)
		}
		if again, err := merge(m.text, all); err != nil || len(again.changes) > 0 {
			t.Errorf("%s, again: %v, %v", name, again.changes, err)
		}
	}
}

func TestMergeRefuses(t *testing.T) {
	n := all
	n.Images.Mirror = "registry.example.com"
	for have, want := range map[string]string{
		"version = 2\nroot = \n":                                            "line 2",
		"[plugins.cri]\nsandbox_image = 'x'":                                "version 1",
		"version = 2\nplugins = 3":                                          "plugins is not a table",
		"version = 2\n" + cri + ".registry.mirrors.'docker.io'.endpoint=[]": "registry.mirrors",
		"version = 2\n" + cri + ".registry.configs.x.tls.ca_file = '/ca'":   "registry.configs",
	} {
		if _, err := merge([]byte(have), n); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", have, err, want)
		}
	}
}

// Whatever a damaged file says, it is refused, or the result needs no further change.
func TestMergeOfDamagedFiles(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		text := []byte(debian + systemd + "disabled_plugins = ['cri', 1]\n")
		for range 1 + random.IntN(3) {
			const alphabet = "[]{}=.'\"#\n 1a"
			text[random.IntN(len(text))] = alphabet[random.IntN(len(alphabet))]
		}
		if m, err := merge(text, all); err == nil {
			if again, err := merge(m.text, all); err != nil || len(again.changes) > 0 {
				t.Fatalf("%q: %v, %v", text, again.changes, err)
			}
		}
	}
}

// machine has Debian's file.
type machine struct {
	*testing.T
	layout.Layout
	record Record
}

func newMachine(t *testing.T) *machine {
	m := &machine{T: t, Layout: layout.Layout{Root: t.TempDir()}}
	m.write(ConfigFile, debian)
	return m
}

func (m *machine) write(path, text string) {
	m.Helper()
	must.Do(m.T, atomicfile.MkdirWrite(m.Under(path), []byte(text), 0o640, 0o755))
}

func (m *machine) read(path string) string {
	text, _ := os.ReadFile(m.Under(path))
	return string(text)
}

func (m *machine) apply(mirror string) {
	m.Helper()
	n := all
	n.Images.Mirror = mirror
	e, err := Plan(m.Layout, n, m.record)
	if err == nil {
		m.record, err = e.Record, e.Apply()
	}
	must.Do(m.T, err)
}

const hosts = defaultHosts + "/_default/hosts.toml"

func TestUndoPutsTheOriginalBack(t *testing.T) {
	m := newMachine(t)
	m.apply("")
	m.apply("http://10.0.0.1:5000/k8s") // a second edit
	if got := m.read(hosts); !strings.Contains(got, "server = 'http://10.0.0.1:5000/v2/k8s'") {
		t.Errorf("hosts.toml:\n%s", got)
	}
	if fi, err := os.Stat(m.Under(ConfigFile)); err != nil || fi.Mode().Perm() != 0o640 {
		t.Errorf("the file's permissions: %v, %v", fi, err)
	}
	for range 2 {
		if kept, err := Undo(m.Layout, m.record); kept || err != nil || m.read(ConfigFile) != debian || m.read(hosts) != "" {
			t.Errorf("%v, %v:\n%s", kept, err, m.read(ConfigFile))
		}
	}
	if copies, _ := filepath.Glob(m.Under(ConfigFile + ".*")); len(copies) > 0 {
		t.Errorf("left: %v", copies)
	}
}

func TestUndoKeepsAnEditedFile(t *testing.T) {
	m := newMachine(t)
	m.apply("")
	edited := strings.Replace(m.read(ConfigFile), "version = 2", "version = 2\nroot = '/data'", 1)
	m.write(ConfigFile, edited)
	m.apply("")
	if kept, err := Undo(m.Layout, m.record); !kept || err != nil || m.read(ConfigFile) != edited || m.read(m.record.Original) != debian {
		t.Errorf("%v, %v:\n%s", kept, err, m.read(ConfigFile))
	}
}

// The command is killed after it has stored the Record, and then again after the edit.
func TestAnInterruptedEditLosesNothing(t *testing.T) {
	m := newMachine(t)
	e := must.Get(Plan(m.Layout, all, Record{}))(t)
	m.record = e.Record
	m.apply("")
	m.apply("")
	if _, err := Undo(m.Layout, m.record); err != nil || m.read(ConfigFile) != debian {
		t.Errorf("%v:\n%s", err, m.read(ConfigFile))
	}
}

func TestTheMirrorGoes(t *testing.T) {
	m := newMachine(t)
	m.apply("registry.example.com")
	if got := m.read(hosts); !strings.Contains(got, "server = 'https://registry.example.com/v2'") {
		t.Errorf("hosts.toml:\n%s", got)
	}
	if m.apply(""); m.read(hosts) != "" {
		t.Error("hosts.toml stays without a mirror")
	}
	m.write(hosts, "server = 'https://own.example.com'\n")
	n := all
	n.Images.Mirror = "registry.example.com"
	if _, err := Plan(m.Layout, n, m.record); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("with the administrator's own file: %v", err)
	}
}

// After Undo, the file is the administrator's last one. Each mutant tells Plan and Undo something else than
// the Record did.
func TestUndoMutants(t *testing.T) {
	loses := func(mutate func(*machine)) bool {
		for _, edits := range []bool{false, true} {
			m, want := newMachine(t), debian
			m.apply("")
			mutate(m)
			m.apply("registry.example.com")
			if edits {
				want = "root = '/data'\n" + m.read(ConfigFile)
				m.write(ConfigFile, want)
			}
			mutate(m)
			must.Get(Undo(m.Layout, m.record))(t)
			if m.read(ConfigFile) != want {
				return true
			}
		}
		return false
	}
	if loses(func(*machine) {}) {
		t.Error("a setting is lost")
	}
	for name, mutate := range map[string]func(*machine){
		"whatever is there is hactl's": func(m *machine) { m.record.Written = sum([]byte(m.read(ConfigFile))) },
		"there was no file":            func(m *machine) { m.record.Original = "" },
		"hactl has written nothing":    func(m *machine) { m.record.Written = "" },
	} {
		if !loses(mutate) {
			t.Errorf("the mutant %q is not caught", name)
		}
	}
}
