package plan

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

// withSettings returns a running cluster whose masters have got a file with the settings was, and whose file now has others.
func withSettings(t *testing.T, format, was, now string) *Input {
	read := func(settings string) *config.Cluster {
		text := strings.Replace(file, "hactl/v1,", format+", "+settings, 1)
		return must.Get(config.Parse("cluster.yaml", []byte(text)))(t)
	}
	w := running(t)
	w.Cluster = read(now)
	written := must.Get(config.Marshal(read(was)))(t)
	w.change(func(f *Facts) { f.Config = must.Get(config.Parse("installed", written))(t) }, "m1", "m2", "m3")
	return w
}

func TestWhatMachinesDoNotGetReconfiguresNothing(t *testing.T) {
	for _, settings := range []string{
		"addons: {shop: {files: [a.yaml]}},",
		"images: {mirrors: {}},",
		`apiServer: {oidc: {issuerURL: "https://id.example.com", clientID: a, usernamePrefix: ""}},`,
	} {
		for _, format := range []string{config.V1, config.V1Alpha1} {
			if p := must.Get(Make(*withSettings(t, format, settings, settings)))(t); len(p.Tasks())+len(p.Changes) > 0 {
				t.Errorf("%s, %s: %d tasks, and the changes %v", format, settings, len(p.Tasks()), p.Changes)
			}
		}
	}
}

func TestANewHazardIsShownBeforeTheFirstTask(t *testing.T) {
	const open = "apiServer: {extraArgs: {authorization-mode: AlwaysAllow}},"
	p := must.Get(Make(*withSettings(t, config.V1, "", open)))(t)
	if len(p.Warnings) != 1 || !strings.Contains(fmt.Sprint(p.Warnings), "may do everything") || !strings.Contains(p.Caution, "remove a protection") {
		t.Errorf("warnings %q, question %q", p.Warnings, p.Caution)
	}
	p = must.Get(Make(*withSettings(t, config.V1, open, open+"etcd: {defrag: never},")))(t)
	if len(p.Tasks()) == 0 || len(p.Warnings) > 0 || p.Caution != "" {
		t.Errorf("with a hazard that the cluster has already: warnings %q, question %q", p.Warnings, p.Caution)
	}
}
