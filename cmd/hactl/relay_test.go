package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/relay"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/parallel"
	"github.com/hactl/hactl/test/remotetest"
	"github.com/hactl/hactl/test/testwait"
)

// desk is an administrator's machine with the current context prod, whose masters m1 to m3 run a script as hactl.
type desk struct {
	t   testing.TB
	dir string
}

func newDesk(t testing.TB, script string) desk {
	d, bin := desk{t, t.TempDir()}, remotetest.FakeSSH(t)
	t.Chdir(d.dir)
	t.Setenv("DESK", d.dir)
	t.Setenv("TMPDIR", t.TempDir())
	must.Do(t, os.Rename(bin+"/ssh", bin+"/ssh-fake"))
	d.write(bin+"/ssh", "#!/bin/sh\nHACTL_ROOT=$DESK/master\nexport HACTL_ROOT\n. "+bin+"/ssh-fake\n")
	d.write(bin+"/hactl", "#!/bin/sh\n"+script+"\n")
	d.write(layout.Layout{Root: "master"}.Kubeconfig("admin"), "")
	d.write("prod.yaml", clusterAt("h"))
	d.write("contexts.yaml", "current: prod\ncontexts: {prod: prod.yaml}\n")
	return d
}

func clusterAt(host string) string {
	text := "apiVersion: hactl/v1\nkind: Cluster\nname: prod\nmasters:\n"
	for i := 1; i <= 3; i++ {
		text += fmt.Sprintf("  - {name: m%d, address: 192.0.2.%[1]d, ssh: {host: %s%[1]d}}\n", i, host)
	}
	return text
}

func (d desk) write(path, text string) {
	must.Do(d.t, os.MkdirAll(filepath.Dir(path), 0o700))
	must.Do(d.t, os.WriteFile(path, []byte(text), 0o700))
}

func (d desk) run(ctx context.Context, stdin string, args ...string) (string, error) {
	stdout, _, err := d.runWithStderr(ctx, stdin, args...)
	return stdout, err
}

func (d desk) runWithStderr(ctx context.Context, stdin string, args ...string) (string, string, error) {
	return (&env{getenv: d.getenv, machine: layout.Layout{Root: d.dir + "/self"}}).capture(ctx, stdin, args...)
}

func (d desk) getenv(name string) string {
	return variables{"HOME": d.dir, "HACTL_CONTEXTS": d.dir + "/contexts.yaml"}[name]
}

func (d desk) want(code int, stdout string, args ...string) {
	d.t.Helper()
	if got, err := d.run(d.t.Context(), "", args...); exitcode.Of(err) != code || got != stdout {
		d.t.Errorf("%q printed %q with exit code %d (%v), want %q and %d", args, got, exitcode.Of(err), err, stdout, code)
	}
}

func (d desk) wantNothingLeft() {
	d.t.Helper()
	if left, _ := filepath.Glob(os.Getenv("TMPDIR") + "/hactl-desk*"); len(left) > 0 {
		d.t.Errorf("left on the master: %q", left)
	}
}

func TestRelayChoosesAMaster(t *testing.T) {
	d := newDesk(t, `printf '%s|' "$REMOTE_HOST" "$@"; exit 4`)
	d.want(4, "h2|events|--unit=a 'b' $c|", "events", "--via", "m2", "--unit", "a 'b' $c")
	d.want(4, "h3|logs|--lines=5|--|etcd|", "logs", "etcd", "-n", "5", "--name", "m3")
	d.want(4, "h3|upgrade|plan|--from=/k|--ignore=a|--ignore=b|", "upgrade", "plan", "--via", "m3", "--from", "/k", "--ignore", "a,b")
	d.want(4, "h2|cert|rotate-all|--yes=true|--at-once=true|", "cert", "rotate-all", "--via", "m2", "--at-once", "--yes")
	d.want(4, "h3|cert|renew-ca|--|/root/ca.crt|", "cert", "renew-ca", "--via", "m3", "/root/ca.crt")
	for _, args := range [][]string{
		{"cert", "rotate-all"}, {"cert", "renew-ca"}, {"cert", "renew-ca", "--via", "m3", "ca.crt"},
		{"upgrade", "plan", "--from", "/k"}, {"upgrade", "plan", "--hactl"}, {"backup", "verify", "file"}, {"maintenance", "check"},
		{"status", "--context", ""}, {"status", "--context", "other"}, {"status", "--context", "prod", "--root", "/"}, {"status", "--via", "m9"},
	} {
		d.want(exitcode.Usage, "", args...)
	}
	t.Setenv("REMOTE_DOWN", "h1")
	t.Setenv("REMOTE_SILENT", "h2")
	d.want(4, "h3|status|", "status")
	d.wantNothingLeft()

	d.write(layout.Layout{Root: "self"}.TokenFile(), "") // on a master, only a named context counts
	if out, _ := d.run(t.Context(), "", "maintenance", "ls"); out != "" {
		t.Errorf("a master used the current context: %q", out)
	}
	d.want(4, "h3|status|", "status", "--context", "prod")
	t.Setenv("REMOTE_DOWN", "h1 h2 h3")
	d.want(exitcode.Unreachable, "", "status", "--context", "prod")
}

func TestRelayAdaptsHints(t *testing.T) {
	d := newDesk(t, `echo 'try: hactl upgrade finalize'; echo 'try: hactl etcd member remove m3; hactl maintenance end m2' >&2; [ "$1" != addon ] || exit 255`)
	d.want(0, "try: hactl upgrade finalize --context prod\n", "status")
	for _, data := range [][]string{{"status", "-o", "json"}, {"logs"}, {"backup", "save", "-"}} {
		d.want(0, "try: hactl upgrade finalize\n", data...)
	}
	run := func(args ...string) string {
		_, stderr, err := d.runWithStderr(t.Context(), "", args...)
		said := bytes.NewBufferString(stderr)
		exitcode.Print(said, "hactl", err)
		return said.String()
	}
	said := run("addon", "ls", "--context=prod")
	t.Setenv("REMOTE_DOWN", "h1 h2 h3 other1 other2 other3")
	d.write("prod.yaml.d/ssh.yaml", clusterAt("other"))
	said += run("reboot", "--all") + run("reboot", "--all", "-f", "prod.yaml")
	must.Contain(t, said,
		"hactl etcd member remove m3; hactl maintenance end --context prod m2\nnote: type hactl etcd member remove on a machine of the cluster\n",
		"try: hactl events --context prod and hactl status --context prod show", "try: hactl status --context prod\n",
		"other3 port 22: Connection refused\ntry: hactl status (type hactl status on a machine of the cluster)\n", // -f reads drop-ins, too
	)
}

func TestRelayNeverRepeatsACommand(t *testing.T) {
	d := newDesk(t, `echo started; exit 255`) // as ssh does when it loses the connection
	d.want(exitcode.Unreachable, "started\n", "backup", "prune", "--yes")
}

func TestRelayCarriesFiles(t *testing.T) {
	d := newDesk(t, `for last; do :; done; case $1 in
addon) shift 4; for f; do echo "$f"; cat "$f"; done;;
backup) echo data >"$last"; [ "$last" != ./cut ] || exit 255;;
drill) echo page >"${3#*=}"; exit 1;; esac`)
	object := func(name string) string { return "{apiVersion: v1, kind: ConfigMap, metadata: {name: " + name + "}}\n" }
	d.write("app/a b.yaml", object("a"))
	d.write("app/empty.yaml", "# nothing\n")
	d.write("b.yaml", object("b"))
	out, err := d.run(t.Context(), object("c"), "addon", "apply", "shop", "app", d.dir+"/b.yaml", "-")
	if want := "app/a b.yaml\n" + object("a") + "@2/b.yaml\n" + object("b") + "standard input\n" + object("c"); out != want || err != nil {
		t.Errorf("the master read %q (%v), want %q", out, err, want)
	}
	d.want(exitcode.Usage, "", "addon", "apply", "shop", "missing")
	d.want(0, "", "backup", "save", "app/saved")
	d.want(exitcode.Refused, "", "backup", "save", "b.yaml")
	d.want(1, "", "drill", "run", "random", "--report", "app/report")
	d.want(1, "", "drill", "run", "random", "--report", "app/a b.yaml")
	for file, want := range map[string]string{"app/a b.yaml.before-hactl": object("a"), "app/saved": "data\n", "app/report": "page\n", "b.yaml": object("b")} {
		if got, err := os.ReadFile(file); string(got) != want {
			t.Errorf("%s has %q (%v), want %q", file, got, err, want)
		}
	}
	d.wantNothingLeft()
	d.want(exitcode.Unreachable, "", "backup", "save", "cut")
	if _, err := os.Stat("cut"); err == nil {
		t.Error("a backup whose connection was lost was kept")
	}
}

func TestRelayPassesAnswersAndInterrupts(t *testing.T) {
	d := newDesk(t, `trap 'echo stopped; exit 7' TERM
[ "$1" = events ] || { read -r answer; echo "$HACTL_TERMINAL $answer"; }
: >"$DESK/runs"; while :; do sleep 0.05; done`)
	ctx, interrupt := context.WithCancel(t.Context())
	done := make(chan string)
	go func() {
		out, err := d.run(ctx, "", "events", "-f")
		done <- fmt.Sprint(out, exitcode.Of(err))
	}()
	testwait.For(t, "the command runs", time.Minute, func() error { _, err := os.Stat("runs"); return err })
	if interrupt(); <-done != "stopped\n7" {
		t.Error("the interrupted command's last output or exit code was lost")
	}
	d.wantNothingLeft()

	d = newDesk(t, `read -r answer; echo "$HACTL_TERMINAL $answer"`)
	t.Setenv(terminalEnv, "stdin")
	in, keyboard, err := os.Pipe()
	must.Do(t, err)
	defer keyboard.Close()
	fmt.Fprintln(keyboard, "yes")
	var out strings.Builder
	err = (&env{stdin: in, stdout: &out, stderr: io.Discard, getenv: d.getenv}).run(t.Context(), "backup", "prune", "--context=prod")
	if out.String() != "stdin yes\n" || err != nil {
		t.Errorf("the master got %q: %v", out.String(), err)
	}
}

// fleetOf simulates n clusters. Of each hundred, one is silent, one refuses, one has lost its first master,
// one is degraded, and one has a first master without a report.
func fleetOf(t testing.TB, n int) (d desk, want []string) {
	d = newDesk(t, `case $REMOTE_HOST in *04-1) echo broken >&2; exit 1;; *03-?) v=degraded c=4;; *) v=healthy c=0;; esac
echo '{"kind":"Status","verdict":"'$v'","masters":[{"agent":{"reachable":true}}]}'; exit $c`)
	list, silent, down := "contexts:\n", "", ""
	for i := range n {
		name, verdict := fmt.Sprintf("c%04d", i), "healthy"
		all := fmt.Sprintf(" %s-1 %[1]s-2 %[1]s-3", name)
		switch i % 100 {
		case 99:
			silent, verdict = silent+all, "unknown"
		case 1:
			down, verdict = down+all, "unknown"
		case 2:
			silent += " " + name + "-1"
		case 3:
			verdict = "degraded"
		}
		d.write(name, clusterAt(name+"-"))
		list, want = list+"  "+name+": "+name+"\n", append(want, name+" "+verdict)
	}
	d.write("contexts.yaml", list)
	t.Setenv("REMOTE_SILENT", silent)
	t.Setenv("REMOTE_DOWN", down)
	return d, want
}

func (d desk) wantFleet(want []string, flags ...string) {
	out, err := d.run(d.t.Context(), "", append([]string{"status", "--all", "-o", "json"}, flags...)...)
	var r struct{ Clusters []relay.Summary }
	if jerr := json.Unmarshal([]byte(out), &r); jerr != nil || exitcode.Of(err) != exitcode.Unhealthy {
		d.t.Fatal(jerr, err)
	}
	if !slices.EqualFunc(r.Clusters, want, func(s relay.Summary, w string) bool {
		ok := s.Context+" "+string(s.Verdict) == w && (s.Error != "") == (s.Verdict == relay.Unknown)
		if !ok {
			d.t.Errorf("%+v, want %s", s, w)
		}
		return ok
	}) {
		d.t.Errorf("%d clusters, want these %d", len(r.Clusters), len(want))
	}
}

func TestStatusAll(t *testing.T) {
	if parallel.InChild(t) {
		return
	}
	d, want := fleetOf(t, 100)
	d.wantFleet(want, "--login-timeout=15s", "--parallel=8") // for a busy machine
	d.write("contexts.yaml", "contexts: {a: c0000, b: c0000}")
	d.want(0, "CONTEXT  HEALTH   MASTERS  REASON\na        healthy  1/1      -\nb        healthy  1/1      -\n", "status", "--all")
	d.write("contexts.yaml", "contexts: {a: c0001, b: missing}")
	if out, err := d.run(t.Context(), "", "status", "--all"); exitcode.Of(err) != exitcode.Unreachable || strings.Count(out, "\n") != 3 {
		t.Errorf("%v\n%s", err, out)
	}
}

func BenchmarkStatusAll(b *testing.B) {
	d, want := fleetOf(b, 1000)
	for b.Loop() {
		d.wantFleet(want)
	}
}
