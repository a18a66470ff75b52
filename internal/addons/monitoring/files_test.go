package monitoring

import (
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

var masters = []config.Master{{Name: "m1", Address: "10.0.0.1"}, {Name: "m2", Address: "10.0.0.2"}}

func rendered(t *testing.T, name string) []byte {
	t.Helper()
	c := config.Default()
	c.Name, c.Masters = "prod", masters
	files := must.Get(Files(c))(t)
	for _, f := range files {
		if f.Name == name {
			return f.Text
		}
	}
	t.Fatalf("no file %s", name)
	return nil
}

// One job scrapes every program of every master, each at its own path.
func TestEachProgramOfEachMasterIsAsked(t *testing.T) {
	var conf prometheusConfig
	must.Do(t, yaml.Unmarshal(rendered(t, ConfigFile), &conf))
	if len(conf.ScrapeConfigs) != 1 {
		t.Fatalf("%d jobs", len(conf.ScrapeConfigs))
	}
	paths := map[string]bool{}
	for _, at := range conf.ScrapeConfigs[0].Targets {
		paths[at.Labels.Master+at.Labels.Path] = true
		if at.Labels.Cluster != "prod" || len(at.Addresses) != 1 || !strings.HasSuffix(at.Addresses[0], ":9443") {
			t.Errorf("target %+v", at)
		}
	}
	for _, m := range masters {
		for _, p := range []string{"hactl-agent", "hactl-etcd", "kube-apiserver", "hactl-lb", "podmaster@kube-scheduler", "kube-scheduler", "podmaster@kube-controller-manager", "kube-controller-manager"} {
			if !paths[m.Name+"/metrics/"+p] {
				t.Errorf("nobody asks %s of %s", p, m.Name)
			}
		}
	}
	if len(paths) != 8*len(masters) {
		t.Errorf("%d paths for %d masters: %v", len(paths), len(masters), paths)
	}
}

// Each alert says what is broken and which command to run, is explained in the docs, and has a test.
func TestEachAlertIsExplained(t *testing.T) {
	page := must.Get(os.ReadFile("../../../docs/monitoring.md"))(t)
	tests := must.Get(os.ReadFile("testdata/alerts.test.yml"))(t)
	var rules struct {
		Groups []struct {
			Rules []struct {
				Alert       string
				Labels      struct{ Severity string }
				Annotations struct{ Summary, Description string }
			}
		}
	}
	must.Do(t, yaml.Unmarshal(rendered(t, AlertsFile), &rules))
	for _, r := range rules.Groups[0].Rules {
		if r.Labels.Severity == "" || !strings.HasPrefix(r.Annotations.Summary, "{{ $labels.cluster }}: ") || !strings.Contains(r.Annotations.Description, "hactl ") {
			t.Errorf("%s: %+v %+v", r.Alert, r.Labels, r.Annotations)
		}
		if !strings.Contains(string(page), "`"+r.Alert+"`") {
			t.Errorf("docs/monitoring.md does not mention %s", r.Alert)
		}
		if !regexp.MustCompile(`\b` + r.Alert + `\b`).Match(tests) {
			t.Errorf("no test of %s", r.Alert)
		}
	}
}

// shown is a panel as Grafana reads it.
type shown struct {
	Title, Type string
	GridPos     struct{ X, Y, W, H int }
	Targets     []struct {
		Expr    string
		Instant bool
	}
	FieldConfig struct {
		Defaults struct {
			Mappings []struct {
				Options map[string]struct{ Color string }
			}
		}
	}
}

func panelsShown(t *testing.T) []shown {
	t.Helper()
	var board struct{ Panels []shown }
	must.Do(t, json.Unmarshal(rendered(t, BoardFile), &board))
	return board.Panels
}

// No two panels overlap, and each query selects the chosen cluster.
func TestTheBoardHasRoomForEachPanel(t *testing.T) {
	taken := map[[2]int]string{}
	for _, p := range panelsShown(t) {
		for x := p.GridPos.X; x < p.GridPos.X+p.GridPos.W; x++ {
			for y := p.GridPos.Y; y < p.GridPos.Y+p.GridPos.H; y++ {
				if other := taken[[2]int{x, y}]; other != "" || x >= 24 {
					t.Fatalf("%s overlaps with %q at %d, %d", p.Title, other, x, y)
				}
				taken[[2]int{x, y}] = p.Title
			}
		}
		for _, q := range p.Targets {
			if !strings.Contains(q.Expr, `cluster="$cluster"`) {
				t.Errorf("%s: %s", p.Title, q.Expr)
			}
		}
	}
}

// Grafana's defaults draw a timeline's 1 in red, and show a count's last value of the past hours.
func TestTheBoardShowsThePresentInTheRightColors(t *testing.T) {
	for _, p := range panelsShown(t) {
		m := p.FieldConfig.Defaults.Mappings
		if p.Type == "state-timeline" && (len(m) != 1 || m[0].Options["1"].Color != "green" || m[0].Options["0"].Color == "green") {
			t.Errorf("%s has the colors %+v", p.Title, m)
		}
		for _, q := range p.Targets {
			if p.Type == "stat" && !q.Instant || p.Type != "timeseries" && !strings.HasPrefix(q.Expr, "up{") && !strings.Contains(q.Expr, " or ") {
				t.Errorf("%s keeps its last value when nothing answers: %+v", p.Title, q)
			}
		}
	}
}
