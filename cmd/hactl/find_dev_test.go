package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

func TestTheDevClusterIsFoundWithoutRoot(t *testing.T) {
	dir := t.TempDir()
	must.WriteFile(t, filepath.Join(dir, "dev.json"), `{"format": 1, "masters": 3}`)
	for _, name := range []string{"m1", "m2"} {
		l := layout.Layout{Root: filepath.Join(dir, name)}
		must.WriteFile(t, l.UnitsFile(), "{}")
		must.WriteFile(t, l.LogFile("hactl-etcd"), "etcd of "+name+"\n")
	}
	for _, k := range []struct{ trace, command, stdout, found string }{
		{"", "logs etcd", "etcd of m1\n", "m1"},
		{"", "logs etcd --name m2", "etcd of m2\n", "m2"},
		{"", "logs etcd --root " + filepath.Join(dir, "m2"), "etcd of m2\n", ""},
		// The extra argument ends these commands before they look at this machine.
		{"", "status x", "", "m1"},
		{"", "bootstrap x", "", ""},
		{"", "backup ls dir:///a x", "", ""},
		{"", "config render-units x", "", ""},
		{"etc/hactl/cluster.yaml", "status x", "", ""},
		{"var/lib/hactl/worker.json", "status x", "", ""},
		{"var/log/hactl/audit.log", "status x", "", ""},
		{"etc/kubernetes/kubelet.conf", "status x", "", ""},
	} {
		e := &env{getenv: variables{"HACTL_DEV_DIR": dir}.get, machine: layout.Layout{Root: t.TempDir()}}
		if k.trace != "" {
			must.WriteFile(t, e.machine.Under(k.trace), "")
		}
		stdout, stderr, err := e.capture(t.Context(), "", strings.Fields(k.command)...)
		notice := ""
		if k.found != "" {
			notice = "using master " + k.found + " of the dev cluster in " + dir + "\n"
		}
		if stdout != k.stdout || stderr != notice {
			t.Errorf("%s, with %q: %v, stdout %q, stderr %q", k.command, k.trace, err, stdout, stderr)
		}
	}
}
