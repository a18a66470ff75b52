package apply

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/ops/facts"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
)

func TestEachScriptDefinesItsFunction(t *testing.T) {
	for name := range strings.FieldsSeq("survey lock await_survivor take_over put holds workspace unpack resolve install import forget_node tidy") {
		script := strings.TrimSuffix(shell(name)[2], `"$@"`) + "type " + name
		if out, err := exec.CommandContext(t.Context(), "sh", "-c", script).CombinedOutput(); err != nil || !strings.Contains(string(out), "function") {
			t.Errorf("%s: %v: %s", name, err, out)
		}
	}
}

type allActive struct{}

func (allActive) State(context.Context, string) (units.State, error) {
	return units.State{Active: units.Active}, nil
}

// readyNode returns the kubeconfig for an API whose nodes are ready.
func readyNode(t *testing.T) string {
	api := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"status": {"conditions": [{"type": "Ready", "status": "True"}]}}`)
	}))
	t.Cleanup(api.Close)
	dir := t.TempDir()
	store := must.Get(pki.New(pki.Config{Dir: dir}))(t)
	must.Get(store.EnsureCAs())(t)
	text, err := pki.Kubeconfig{
		Cluster: "c", User: "u", Server: api.URL, CA: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw}),
		CertFile: filepath.Join(dir, "ca.crt"), KeyFile: filepath.Join(dir, "ca.key"),
	}.Marshal()
	must.Do(t, err)
	return string(text)
}

// A machine looks the same whether its hactl reports the facts, or the script gathers the evidence.
func TestAMachineSaysWhatTheScriptWouldFind(t *testing.T) {
	const (
		intent, journal, node = "var/lib/hactl/etcd-intent.json", "var/lib/hactl/bootstrap.json", "var/lib/hactl/worker.json"
		file, kubelet         = "etc/hactl/cluster.yaml", "etc/kubernetes/kubelet.conf"
		member, joined        = `{"cluster": "prod", "member": "m1"}`, `{"version": 1, "cluster": "prod", "node": "w1"}`
		cluster               = "{apiVersion: hactl/v1alpha1, kind: Cluster, name: prod, masters: [{name: m1, address: 10.0.0.1}]}"
	)
	type files = map[string]string
	ready := readyNode(t)
	for name, c := range map[string]struct {
		files    files
		outdated bool // the records are older than hactl
		want     string
	}{
		"empty":           {nil, false, " /"},
		"master":          {files{intent: member, journal: "{}", file: cluster}, false, "master prod/m1 current"},
		"outdated master": {files{intent: member, journal: "{}", file: cluster}, true, "master prod/m1"},
		"stopped master":  {files{intent: member, journal: "{}", "bin/systemctl": "#!/bin/sh\nexit 3"}, false, "master prod/m1"},
		"pending restart": {files{intent: member, journal: `{"restart": ["hactl-lb"]}`}, false, "master prod/m1"},
		"master and node": {
			files{intent: member, node: joined, file + ".d/a.yaml": "", "var/lib/hactl-adopt/before.json": ""}, false, "master prod/m1 current",
		},
		"spare":            {files{journal: `{"master": "m4", "spare": {}}`, file: cluster}, false, "spare prod/m4 current"},
		"worker":           {files{node: joined, file: joining.Mark, kubelet: ready}, false, "worker prod/w1 current"},
		"outdated worker":  {files{node: joined, file: joining.Mark, kubelet: ready}, true, "worker prod/w1"},
		"unhealthy worker": {files{node: joined, file: joining.Mark}, false, "worker prod/w1"},
		"backslashes":      {files{intent: `{"cluster": "a\\n\\c", "member": "m1"}`}, false, `master a\n\c/m1 current`},
		"damaged":          {files{intent: "{"}, false, "/var/lib/hactl/etcd-intent.json is damaged: unexpected end of JSON input"},
		"emptied":          {files{node: ""}, false, "/var/lib/hactl/worker.json is damaged: unexpected end of JSON input"},
	} {
		t.Run(name, func(t *testing.T) {
			l := layout.Layout{Root: t.TempDir()}
			t.Setenv("PATH", l.Under("bin")+":"+os.Getenv("PATH"))
			write := func(name, text string) {
				must.Do(t, atomicfile.MkdirWrite(l.Under(name), []byte(text), 0o700, 0o700))
			}
			write("bin/systemctl", "#!/bin/sh")
			write("bin/hactl", fmt.Sprintf("#!/bin/sh\ncase $1 in facts) cat '%s';; kube) echo --kubelet;; *) [ -f '%s' ];; esac",
				l.Under("facts"), l.Under(kubelet)))
			for name, text := range c.files {
				write(name, text)
			}
			written := time.Now().AddDate(1, 0, 0)
			if c.outdated {
				written = time.Unix(1, 0)
			}
			_, _ = os.Chtimes(l.Under(journal), written, written), os.Chtimes(l.Under(node), written, written) // one may be missing
			survey := func() (f plan.Facts, brief, out string) {
				args := shell("survey", l.Root)
				args[2] = strings.NewReplacer("/var/lib/hactl", l.State(), "/etc/", l.Under("etc")+"/").Replace(args[2])
				text, _ := exec.CommandContext(t.Context(), args[0], args[1:]...).Output() // an incomplete one is refused
				f, err := parseSurvey(text)
				if err != nil {
					return f, err.Error(), string(text)
				}
				f.Free = 0
				return f, fmt.Sprintf("%s %s/%s%s", f.Role, f.Cluster, f.Name, map[bool]string{true: " current"}[f.Current]), string(text)
			}
			old, brief, out := survey()
			if brief != c.want || strings.Contains(out, "\nfacts ") {
				t.Errorf("with an older hactl: %q, want %q\n%s", brief, c.want, out)
			}
			found := must.Get(facts.Gather(t.Context(), l, allActive{}))(t)
			report, _ := json.Marshal(facts.Of(found))
			write("facts", string(report))
			now, brief, out := survey()
			if now.Role == plan.Worker && (now.CannotTune || !old.CannotTune) {
				t.Error("only a hactl that reports its facts can take kubelet and sysctls")
			}
			old.CannotTune = now.CannotTune
			if brief != c.want || !reflect.DeepEqual(now, old) || !strings.Contains(out, "\nfacts ") || strings.Contains(out, "\netcd-intent.json ") {
				t.Errorf("%q, want %q\n%+v\n%+v\n%s", brief, c.want, now, old, out)
			}
		})
	}
}

func TestOnlyAnOlderReleaseIsEmulated(t *testing.T) {
	const old, young = "v1.36.3", "v1.37.3"
	for name, c := range map[string]struct{ recorded, apiServer, want string }{
		"after the first step":               {young, young, old},
		"before the controllers are changed": {old, young, old},
		"restored to the old release":        {old, old, ""},
	} {
		l := layout.Layout{Root: t.TempDir()}
		must.Do(t, errors.Join(config.RecordKubernetesVersion(l, c.recorded), config.RecordEmulation(l, config.Emulating(old))))
		found := must.Get(facts.Gather(t.Context(), l, allActive{}))(t)
		report, _ := json.Marshal(facts.Of(found))
		if f, err := parseSurvey(fmt.Appendf(nil, "kubernetes %s\nfacts %s\nend\n", c.apiServer, report)); err != nil || f.Emulated != c.want {
			t.Errorf("%s: it emulates %q, want %q: %v", name, f.Emulated, c.want, err)
		}
	}
}

func TestAnUnreadableRecordIsNoEmptyMachine(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	must.Do(t, os.MkdirAll(filepath.Join(l.State(), layout.EtcdIntentName), 0o700))
	if found, err := facts.Gather(t.Context(), l, allActive{}); err == nil {
		t.Errorf("no error: %+v", found)
	}
	if f, err := parseSurvey([]byte("facts {\nend\n")); err == nil {
		t.Errorf("no error: %+v", f)
	}
}

func TestAWorkerIsNotJoinedAgainForASlowAPI(t *testing.T) {
	const slow, stopped = `{"code": "front-door", "text": "no answer: context deadline exceeded"}`, `{"code": "process-not-active"}`
	for name, c := range map[string]struct {
		reasons, balancer string
		current           bool
	}{
		"healthy":                {"", "false", true},
		"slow":                   {slow, "true", true},
		"no master is reached":   {slow, "false", false},
		"another CA":             {`{"code": "front-door", "text": "x509: unknown authority"}`, "true", false},
		"slow, and a unit stops": {slow + "," + stopped, "true", false},
	} {
		dir := t.TempDir()
		for _, file := range [][2]string{
			{"hactl", "#!/bin/sh\n[ $1 != lb ] || exec " + c.balancer + "\necho \"{\\\"reasons\\\": [$REASONS]}\"; [ -z \"$REASONS\" ]"},
			{"systemctl", "#!/bin/sh\n"}, {"worker.json", `{"node": "w1"}`},
		} {
			must.Do(t, os.WriteFile(filepath.Join(dir, file[0]), []byte(file[1]), 0o700))
		}
		args := shell("survey", dir)
		args[2] = strings.Replace(args[2], "state=/var/lib/hactl", "state="+dir, 1)
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "REASONS=" + c.reasons}
		out, _ := cmd.Output() // an incomplete one is refused
		if f, err := parseSurvey(out); err != nil || f.Current != c.current {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
}
