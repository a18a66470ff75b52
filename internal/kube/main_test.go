package kube

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

// three returns a valid configuration with three masters on separate machines.
func three() *config.Cluster {
	c := config.Default()
	c.Name = "prod"
	c.Masters = []config.Master{
		{Name: "m1", Address: "10.245.1.11"},
		{Name: "m2", Address: "10.245.1.12"},
		{Name: "m3", Address: "10.245.1.13"},
	}
	return c
}

// loopback returns a configuration with masters on this machine.
func loopback(n int) *config.Cluster {
	c := three()
	for i, a := range []string{"127.0.1.1", "127.0.1.2", "127.0.1.3"} {
		c.Masters[i].Address = a
	}
	c.Masters = c.Masters[:n]
	return c
}

// component returns the command line of one of Kubernetes' programs.
type component func(layout.Layout, *config.Cluster, string) ([]string, error)

var components = []component{APIServer, Scheduler, ControllerManager}

// args returns the flags of a component on m1 by their names.
func args(t *testing.T, of component, l layout.Layout, c *config.Cluster) map[string]string {
	t.Helper()
	out := map[string]string{}
	for _, a := range must.Get(of(l, c, "m1"))(t)[1:] {
		name, value, ok := strings.Cut(strings.TrimPrefix(a, "--"), "=")
		if !ok || !strings.HasPrefix(a, "--") || name == "" {
			t.Fatalf("argument %q is not --name=value", a)
		}
		if _, twice := out[name]; twice {
			t.Errorf("--%s is given twice", name)
		}
		out[name] = value
	}
	return out
}

func write(t *testing.T, path, content string, perm os.FileMode) string {
	t.Helper()
	must.Do(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must.Do(t, os.WriteFile(path, []byte(content), perm))
	return path
}
