package plan

import (
	"strings"
	"testing"
)

func TestTheNextRelease(t *testing.T) {
	const untested, unsupported = "and not with v1.38", "does not support the container runtime of n2 (containerd://1.7.24)"
	for _, c := range []struct {
		from, to, runtime string
		ignore, want      []string
		ready             bool
	}{
		{"v1.37.3", "v1.38.0", "containerd://1.7.24", nil, []string{untested, unsupported}, false},
		{"v1.37.3", "v1.38.0", "containerd://1.7.24", []string{"runtimes"}, []string{untested, unsupported}, true},
		{"v1.37.3", "v1.38.0", "containerd://2.1.4", nil, []string{untested}, true},
		{"v1.36.3", "v1.37.3", "containerd://1.7.24", nil, nil, true},
		{"v1.38.0", "v1.38.1", "containerd://1.7.24", nil, nil, true},
	} {
		f := readyFacts(c.to)
		f.Nodes = []Node{{"n1", c.from, "containerd://2.1.4"}, {"n2", c.from, c.runtime}}
		for i := range f.Servers {
			f.Servers[i].Version, f.Servers[i].Deprecated = c.from, nil
		}
		p := New(f, c.ignore)
		if p.Ready != c.ready || len(p.Findings) != len(c.want) {
			t.Errorf("%+v: ready is %v:\n%s", c, p.Ready, p.Findings)
		}
		for _, want := range c.want {
			if !strings.Contains(p.Findings.String(), want) {
				t.Errorf("%+v: no %q in\n%s", c, want, p.Findings)
			}
		}
	}
}
