package main

import (
	"errors"
	"flag"
	"path/filepath"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/apply"
	"github.com/hactl/hactl/internal/desk/contexts"
	"github.com/hactl/hactl/test/must"
)

func TestApplyStopsAtAMasterThatIsDown(t *testing.T) {
	d := newDesk(t, "exit 1")
	t.Setenv("REMOTE_DOWN", "h1 h2 h3")
	for _, flag := range []string{"--dry-run", "--yes"} {
		out, err := d.run(t.Context(), "", "apply", "-f", "prod.yaml", "-o", "json", flag)
		if exitcode.Of(err) != exitcode.Unreachable || !strings.Contains(out, "ssh h2; if it is down, go on without it: --without m2") {
			t.Errorf("%s: exit code %d: %v\n%s", flag, exitcode.Of(err), err, out)
		}
	}
}

func TestApplyWarnsOfForceFromTheEnvironment(t *testing.T) {
	d := newDesk(t, "exit 1")
	t.Setenv("REMOTE_DOWN", "h1 h2 h3")
	t.Setenv("HACTL_FORCE", "true")
	if _, stderr, _ := d.runWithStderr(t.Context(), "", "apply", "-f", "prod.yaml"); !strings.Contains(stderr, "HACTL_FORCE is set") {
		t.Error(stderr)
	}
}

func TestValidateReadsTheDropInsThatApplyReads(t *testing.T) {
	d := newDesk(t, "exit 1")
	d.write("prod.yaml.d/typo.yaml", "bogus: 1\n")
	if out, err := d.run(t.Context(), "", "config", "validate", "-f", "prod.yaml"); err == nil || !strings.Contains(err.Error(), "typo.yaml") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestApplysHintsAddressItsOwnCluster(t *testing.T) {
	d := newDesk(t, "exit 1")
	d.write("staging.yaml", clusterAt("s"))
	d.write("nameless.yaml", clusterAt("n"))
	d.write("contexts.yaml", "current: prod\ncontexts: {prod: prod.yaml, staging: staging.yaml}\n")
	const text = "shop waits on m2: it is off\n    try: hactl volume restore --lost m2"
	for file, want := range map[string]string{
		"staging.yaml":  "try: hactl volume restore --context staging --lost m2\n",
		"nameless.yaml": "try: hactl volume restore --lost m2 (type hactl volume restore on a machine of the cluster)\n",
	} {
		var said strings.Builder
		e := &env{stdout: &said, stderr: &said, getenv: variables{"HACTL_CONTEXTS": "contexts.yaml"}.get}
		flags := flag.NewFlagSet("apply", flag.ContinueOnError)
		flags.String("config", "", "")
		cluster, err := contexts.Context{File: file}.Cluster()
		if err = errors.Join(err, flags.Set("config", file)); err != nil {
			t.Fatal(err)
		}
		c := cli.NewContext(newApp(e), flags, nil)
		cfg := apply.Config{Adapt: applyHints(c, e, cluster, file)}
		cause := exitcode.Errorf(exitcode.Unhealthy, text).WithHint("hactl volume restore --lost m2")
		err = reportApplied(c, e, cfg, &apply.Result{MachinesDone: true, Notes: []string{text, "hactl apply --finalize goes on"}}, cause)
		exitcode.Print(&said, "hactl", err)
		if strings.Count(said.String(), want) != 3 || !strings.Contains(said.String(), "hactl apply -f "+file+" --finalize") {
			t.Errorf("%s:\n%s", file, &said)
		}
		if exitcode.Of(err) != exitcode.Unhealthy || !errors.Is(err, cause) {
			t.Errorf("%s: %#v", file, err)
		}
	}
}

func TestOnlyTheUsersOwnFileSaysWhichAddonsAreGone(t *testing.T) {
	const bare = "apiVersion: hactl/v1\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 10.0.0.11}]\n"
	const header, entry = apply.WrittenBy + "apply\n", "addons: {shop: {files: [a]}}\n"
	l := layout.Layout{Root: t.TempDir()}
	mine := filepath.Join(l.Root, "mine.yaml")
	for _, c := range []struct {
		file, text string
		want       bool
	}{{mine, bare, false}, {mine, header + bare, true}, {mine, header + bare + entry, false}, {l.ConfigFile(), bare + entry, true}} {
		must.WriteFile(t, c.file, c.text)
		if cluster, err := config.LoadFiles(c.file); err != nil || isCopy(l, c.file, cluster) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
