package master

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/test/must"
)

// kubeBenchFinds searches like kube-bench: first with ps for the first word of the name, of which
// the kernel keeps 15 letters, then for the whole name as a regular expression at the beginning
// of the command line.
func kubeBenchFinds(bin string, command []string) bool {
	process := filepath.Base(command[0])
	return strings.Fields(bin)[0] == process[:min(len(process), 15)] && regexp.MustCompile(`^(\S*/)*`+bin).MatchString(strings.Join(command, " "))
}

// kube-bench finds every process of a master by its command line, and also singletons that only
// wait.
func TestKubeBenchFindsTheProcesses(t *testing.T) {
	c := config.Default()
	c.Name = "prod"
	c.Masters = []config.Master{{Name: "m1", Address: "10.0.0.1"}}
	h := must.Get(New(c, "m1", layout.Layout{}, Binaries{Hactl: "/opt/hactl/bin/hactl", Podmaster: "/opt/hactl/bin/podmaster", KubeBin: "/opt/hactl/kube"}))(t)
	units := must.Get(h.Units())(t)
	commands := map[string][][]string{}
	for _, u := range units {
		commands[u.Name] = [][]string{u.Exec}
		if i := slices.Index(u.Exec, "--"); i > 0 {
			commands[u.Name] = append(commands[u.Name], u.Exec[i+1:])
		}
	}
	text := must.Get(kube.Bench(layout.Layout{}, c))(t)
	var file struct{ Master map[string]any }
	must.Do(t, yaml.Unmarshal(text, &file))
	for _, component := range []string{"apiserver", "scheduler", "controllermanager", "etcd"} {
		part, _ := file.Master[component].(map[string]any)
		conf, _ := part["defaultconf"].(string)
		lines := commands[strings.TrimSuffix(filepath.Base(conf), ".service")]
		if len(lines) == 0 {
			t.Errorf("%s: no unit has the file %q", component, conf)
		}
		bins, _ := part["bins"].([]any)
		for _, line := range lines {
			if !slices.ContainsFunc(bins, func(bin any) bool { return kubeBenchFinds(bin.(string), line) }) {
				t.Errorf("%s: none of %q finds %q", component, bins, line)
			}
		}
	}
}
