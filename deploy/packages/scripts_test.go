package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// machine is a folder with all paths that a package's scripts use, and a systemctl that prints its
// arguments.
type machine struct {
	root  string
	paths *strings.Replacer
}

func newMachine(t *testing.T) machine {
	t.Helper()
	root := t.TempDir()
	var moved []string
	for _, top := range []string{"/etc/", "/opt/", "/run/", "/usr/", "/var/"} {
		moved = append(moved, top, root+top)
	}
	m := machine{root, strings.NewReplacer(moved...)}
	m.write(t, "/run/systemd/system/here", "")
	m.write(t, "/usr/bin/systemctl", "#!/bin/sh\necho systemctl \"$@\"\n")
	return m
}

func (m machine) write(t *testing.T, path, text string) {
	t.Helper()
	path = filepath.Join(m.root, path)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(m.paths.Replace(text)), 0o755); err != nil {
		t.Fatal(err)
	}
}

func (m machine) has(path string) bool {
	_, err := os.Lstat(filepath.Join(m.root, path))
	return err == nil
}

// run runs a script from files/, and returns its output.
func (m machine) run(t *testing.T, script string, args ...string) string {
	t.Helper()
	text := contentOf(t, filepath.Join("files", script))
	cmd := exec.CommandContext(t.Context(), "/bin/sh", append([]string{"-c", m.paths.Replace(string(text)), script}, args...)...)
	cmd.Env = []string{"PATH=" + m.root + "/usr/bin:" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", script, args, err, out)
	}
	return strings.ReplaceAll(string(out), m.root, "")
}

// Removing a package stops the master, etcd last, but only if it runs the program from that package.
func TestRemoveHactl(t *testing.T) {
	const etcd, apiserver, foreign = "/etc/systemd/system/hactl-etcd.service", "/etc/systemd/system/kube-apiserver.service", "/etc/systemd/system/sshd.service"
	for folder, own := range map[string]bool{"/usr/libexec/hactl": true, "/usr/local/bin": false} {
		t.Run(filepath.Base(folder), func(t *testing.T) {
			m := newMachine(t)
			for _, path := range []string{etcd, apiserver} {
				unit := contentOf(t, filepath.Join("../../internal/units/systemd/testdata", filepath.Base(path)))
				m.write(t, path, strings.ReplaceAll(string(unit), "/usr/local/bin", folder))
			}
			m.write(t, foreign, "[Service]\nExecStart=/usr/libexec/hactl/hactl version\n")
			for _, arg := range []string{"upgrade", "1"} {
				if out := m.run(t, "hactl.prerm", arg); out != "" {
					t.Errorf("prerm %s: %s", arg, out)
				}
			}
			for _, arg := range []string{"remove", "0"} {
				out := m.run(t, "hactl.prerm", arg)
				if stops := strings.Contains(out, "systemctl stop kube-apiserver.service\nsystemctl stop hactl-etcd.service kube-apiserver.service\n"); stops != own || !own && out != "" {
					t.Errorf("prerm %s: %s", arg, out)
				}
			}
			m.run(t, "hactl.postrm", "remove")
			if !m.has(etcd) || !m.has(apiserver) {
				t.Error("units are gone before the purge")
			}
			m.run(t, "hactl.postrm", "purge")
			if m.has(etcd) == own || m.has(apiserver) == own || !m.has(foreign) {
				t.Errorf("after the purge: %v, %v, %v", m.has(etcd), m.has(apiserver), m.has(foreign))
			}
		})
	}
}

// A purge removes what hactl has written, but nothing if the machine still has a master's data.
func TestPurgeHactl(t *testing.T) {
	const config, kept, kubectl = "/etc/hactl/cluster.yaml", "/opt/hactl/kube/hactl/v0.1.0/hactl", "/opt/hactl/kube/kubectl"
	m := newMachine(t)
	for _, path := range []string{"/var/lib/hactl/etcd/member", config, kept, kubectl} {
		m.write(t, path, "")
	}
	if out := m.run(t, "hactl.postrm", "purge"); !strings.Contains(out, "this machine's data, configuration and keys") || !m.has(config) || !m.has(kept) {
		t.Errorf("of a master: %s", out)
	}
	if err := os.RemoveAll(filepath.Join(m.root, "/var/lib/hactl/etcd")); err != nil {
		t.Fatal(err)
	}
	m.run(t, "hactl.postrm", "purge")
	if m.has("/var/lib/hactl") || m.has("/etc/hactl") || m.has("/opt/hactl/kube/hactl") || !m.has(kubectl) {
		t.Error("after a reset it leaves its own files, or takes those of others")
	}
	if err := os.Remove(filepath.Join(m.root, kubectl)); err != nil {
		t.Fatal(err)
	}
	m.run(t, "hactl.postrm", "purge")
	if m.has("/opt/hactl") {
		t.Error("it leaves an empty folder")
	}
}

// The package hactl-lb and a master's own balancer use the same folder.
func TestPurgeHactlLB(t *testing.T) {
	const unit, state = "/etc/systemd/system/hactl-lb.service", "/var/lib/hactl/lb/backends.json"
	m := newMachine(t)
	m.write(t, unit, "")
	m.write(t, state, "")
	m.run(t, "hactl-lb.postrm", "purge")
	if !m.has(unit) || !m.has(state) {
		t.Error("it takes a master's balancer, or what that has stored")
	}
	if err := os.Remove(filepath.Join(m.root, unit)); err != nil {
		t.Fatal(err)
	}
	m.run(t, "hactl-lb.postrm", "remove")
	if !m.has(state) {
		t.Error("it removes the state before the purge")
	}
	m.run(t, "hactl-lb.postrm", "purge")
	if m.has("/var/lib/hactl") {
		t.Error("it leaves what its own balancer has stored")
	}
}

// If there is also a copy of hactl that was installed by hand, the script says which one is used.
func TestInstallHactl(t *testing.T) {
	const copied, run = "/usr/local/bin/hactl, which a shell finds first", "/usr/bin/hactl bootstrap"
	m := newMachine(t)
	if out := m.run(t, "hactl.postinst", "configure", ""); out != "" {
		t.Errorf("on a new machine: %s", out)
	}
	m.write(t, "/usr/local/bin/hactl", "")
	m.write(t, "/etc/systemd/system/hactl-etcd.service", "")
	for _, args := range [][]string{{"configure", ""}, {"configure", "1.2.3"}, {"1"}, {"2"}} {
		if out := m.run(t, "hactl.postinst", args...); !strings.Contains(out, copied) || !strings.Contains(out, run) {
			t.Errorf("postinst %q: %s", args, out)
		}
	}
}

// Removing the package keeps programs of Kubernetes that somebody else has installed where hactl
// looks for them.
func TestHactlKube(t *testing.T) {
	const packaged, used = "/usr/libexec/hactl/kube/", "/opt/hactl/kube/"
	m := newMachine(t)
	for _, path := range []string{packaged + "kube-apiserver", packaged + "kubectl", used + "kube-apiserver"} {
		m.write(t, path, path)
	}
	check := func(when string, linked bool) {
		t.Helper()
		if text, err := os.ReadFile(filepath.Join(m.root, used, "kube-apiserver")); err != nil || string(text) != m.root+used+"kube-apiserver" {
			t.Errorf("%s: the copied program is %q, %v", when, text, err)
		}
		if m.has(used+"kubectl") != linked {
			t.Errorf("%s: linked kubectl: %v", when, !linked)
		}
	}
	for _, arg := range []string{"configure", "2"} {
		if out := m.run(t, "hactl-kube.postinst", arg); !strings.Contains(out, "put there: kube-apiserver. ") {
			t.Errorf("postinst %s: %s", arg, out)
		}
		check("installed", true)
	}
	m.run(t, "hactl-kube.pin", "upgrade")
	check("upgraded", true)
	m.run(t, "hactl-kube.pin", "remove")
	check("removed", false)
}

// installKube installs or upgrades hactl-kube in the order of dpkg and rpm.
func (m machine) installKube(t *testing.T, version string) {
	t.Helper()
	m.run(t, "hactl-kube.pin", "upgrade")
	m.write(t, "/opt/hactl/kube/.keep", "")
	for _, name := range []string{"kube-apiserver", "kubectl"} {
		m.write(t, "/usr/libexec/hactl/kube/"+name, "#!/bin/sh\necho Kubernetes "+version+"\n")
	}
	m.run(t, "hactl-kube.postinst", "configure")
}

// A master that links to the package's binaries keeps its version when the package is upgraded or
// removed, wherever its binDir is. After hactl reset, removing the package leaves nothing of it.
func TestHactlKubeLeavesAMasterAlone(t *testing.T) {
	const unit = "/etc/systemd/system/kube-apiserver.service"
	for dir, start := range map[string]string{"/opt/hactl/kube": "/opt/hactl/kube/kube-apiserver", "/opt/our kube": `"/opt/our kube/kube-apiserver"`} {
		m := newMachine(t)
		runs := func(when, version string) {
			t.Helper()
			for _, name := range []string{"kube-apiserver", "kubectl"} {
				if out, err := exec.CommandContext(t.Context(), filepath.Join(m.root, dir, name)).Output(); err != nil || string(out) != "Kubernetes "+version+"\n" {
					t.Errorf("%s, %s: %s says %q, %v", dir, when, name, out, err)
				}
			}
		}
		m.installKube(t, "v1.34.0")
		m.installKube(t, "v1.35.4")
		m.write(t, dir+"/.keep", "")
		for _, name := range []string{"kube-apiserver", "kubectl"} {
			if link := filepath.Join(dir, name); !m.has(link) {
				if err := os.Symlink(m.root+"/usr/libexec/hactl/kube/"+name, m.root+link); err != nil {
					t.Fatal(err)
				}
			}
		}
		runs("before it is a master", "v1.35.4")
		m.write(t, unit, "# Rendered by hactl\nExecStart="+start+" --secure-port=6444\n")
		m.write(t, dir+"/v1.35.4/.pin-kubectl", "left by a power cut")
		m.installKube(t, "v1.36.3")
		runs("after an upgrade", "v1.35.4")
		m.installKube(t, "v1.35.4")
		m.run(t, "hactl-kube.pin", "remove")
		runs("after its removal", "v1.35.4")
		if err := os.Remove(filepath.Join(m.root, unit)); err != nil {
			t.Fatal(err)
		}
		m.run(t, "hactl-kube.pin", "remove")
		if m.has("/opt/hactl/kube/kubectl") || m.has("/opt/hactl/kube/v1.35.4") {
			t.Errorf("%s: links or copies are left", dir)
		}
	}
}

// Removing an older package deletes a master's links.
func TestHactlKubeReplacesLostLinks(t *testing.T) {
	m := newMachine(t)
	m.write(t, "/etc/systemd/system/kube-apiserver.service", "# Rendered by hactl\nExecStart=/opt/hactl/kube/kube-apiserver --secure-port=6444\n")
	for _, path := range []string{"/usr/libexec/hactl/kube/kube-apiserver", "/usr/libexec/hactl/kube/kubectl", "/opt/hactl/kube/kubectl"} {
		m.write(t, path, "")
	}
	for _, want := range []string{"had lost: kube-apiserver. ", "keeps its version"} {
		if out := m.run(t, "hactl-kube.postinst", "configure"); !strings.Contains(out, want) || !m.has("/opt/hactl/kube/kube-apiserver") {
			t.Errorf("want a link and %q: %s", want, out)
		}
	}
}

// Removing hactl-node stops the kubelet only if it is that package's.
func TestRemoveNode(t *testing.T) {
	for program, own := range map[string]bool{"/usr/libexec/hactl/node/kubelet": true, "/usr/bin/kubelet": false} {
		m := newMachine(t)
		m.write(t, "/etc/systemd/system/kubelet.service.d/20-hactl.conf", "[Service]\nExecStart=\nExecStart="+program+" --config=x\n")
		if out := m.run(t, "hactl-node.prerm", "upgrade"); out != "" {
			t.Errorf("%s, at an upgrade: %s", program, out)
		}
		if out := m.run(t, "hactl-node.prerm", "remove"); strings.Contains(out, "systemctl stop kubelet.service") != own {
			t.Errorf("%s, at the removal: %q", program, out)
		}
		if out := m.run(t, "hactl-node.postinst", "configure"); strings.Contains(out, "hactl join --worker") != own {
			t.Errorf("%s, after an installation: %q", program, out)
		}
	}
}

// A downloaded kubelet stays when a package arrives, stops with the package, and goes with a purge.
func TestADownloadedKubelet(t *testing.T) {
	const kubelet = "/opt/hactl/node/v1.37.4/kubelet"
	m := newMachine(t)
	m.write(t, kubelet, "")
	m.write(t, "/opt/other/kubelet", "")
	m.write(t, "/etc/systemd/system/kubelet.service.d/20-hactl.conf", "ExecStart="+kubelet+" --config=x\n")
	for link, to := range map[string]string{"kubelet": "v1.37.4/kubelet", "v1.37.2": "../../other"} {
		if err := os.Symlink(to, filepath.Join(m.root, "/opt/hactl/node", link)); err != nil {
			t.Fatal(err)
		}
	}
	if out := m.run(t, "hactl-node.postinst", "configure"); !strings.Contains(out, "keeps the downloaded kubelet v1.37.4.") {
		t.Errorf("after an installation: %q", out)
	}
	if out := m.run(t, "hactl-node.prerm", "remove"); !strings.Contains(out, "systemctl stop kubelet.service") || !m.has(kubelet) {
		t.Errorf("at the removal: %q", out)
	}
	m.run(t, "hactl.postrm", "purge")
	if m.has(filepath.Dir(kubelet)) || m.has("/opt/hactl/node/kubelet") || !m.has("/opt/other/kubelet") {
		t.Error("a purge leaves the download, or follows a link")
	}
}
