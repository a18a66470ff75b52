package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config/layout"
)

func TestWarmScheduler(t *testing.T) {
	const (
		one   = "kind: Cluster\nname: prod\nmasters: [{name: m1, address: 10.0.0.1}]\n"
		three = "kind: Cluster\nname: prod\nmasters: [{name: m1, address: 10.0.0.1}, {name: m2, address: 10.0.0.2}, {name: m3, address: 10.0.0.3}]\n"
	)
	for text, want := range map[string]bool{
		V1 + "\n" + three: true, V1 + "\n" + one: false, V1Alpha1 + "\n" + three: false,
		V1 + "\n" + three + "kubernetes: {schedulerStandby: cold}":       false,
		V1Alpha1 + "\n" + three + "kubernetes: {schedulerStandby: warm}": true,
	} {
		file := filepath.Join(t.TempDir(), "cluster.yaml")
		if err := os.WriteFile(file, []byte("apiVersion: "+text), 0o600); err != nil {
			t.Fatal(err)
		}
		m, err := Migrate(layout.Layout{}, file)
		if err != nil {
			t.Fatal(err)
		}
		for _, data := range []string{"apiVersion: " + text, string(m.Text)} {
			c, err := Parse("f", []byte(data))
			if err != nil || c.WarmScheduler() != want {
				t.Fatalf("%s\nwant warm: %v; %v", data, want, err)
			}
			if out, _ := Marshal(c); strings.Contains(string(out), "schedulerStandby") != strings.Contains(data, "schedulerStandby") {
				t.Errorf("%s\nbecomes\n%s", data, out)
			}
		}
	}
	if _, err := Parse("f", []byte("apiVersion: hactl/v1\n"+one+"kubernetes: {schedulerStandby: hot}")); err == nil || !strings.Contains(err.Error(), "auto, warm or cold") {
		t.Errorf("an unknown value: %v", err)
	}
}
