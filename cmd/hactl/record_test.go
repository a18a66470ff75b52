package main

import (
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/must"
)

// looking lists commands that change no cluster, or that no person types.
var looking = []string{
	"context add", "context current", "context ls", "context rm", "context use", "maintenance check", "maintenance ls",
	"maintenance renew", // hactl reboot runs it each minute
	"adopt plan", "addon diff", "addon ls", "addon sync", "egress proxy", "egress tunnel",
	"agent", "backup config", "backup copy", "backup get", "backup history", "backup key", "backup ls", "backup stream", "backup verify", "cert ls", "completion", "config cis", "config fetch", "config import kubeadm",
	"config init", "config migrate", "config print-defaults", "config render-monitoring", "config render-units", "config show", "config validate", "dashboard",
	"dev dashboard", "dev drill list", "dev drill report", "dev events", "dev logs", "dev status", "dev supervise", "drill list", "drill report", "etcd alarm list", "etcd env", "etcd member list", "etcd run",
	"etcd snapshot save", "etcd usage", "events", "facts", "fence", "image bundle", "image import", "image ls", "kube get", "kube ls", "kubeconfig", "lb pods", "lb run", "lb status", "logs", "preflight",
	"singleton ls", "status", "support", "token ls", "upgrade plan", "upgrade status", "upgrade work", "version", "vip", "volume ls", "volume-agent", "watchdog status",
}

// Every new command must say whether it is recorded as an event.
func TestEveryCommandIsClassified(t *testing.T) {
	var found []string
	walk("", testApp().Commands, func(name string, c *cli.Command) {
		if len(c.Subcommands) > 0 {
			return
		}
		found = append(found, name)
		if !strings.HasPrefix(c.Name, "__") && slices.Contains(changing, name) == slices.Contains(looking, name) {
			t.Errorf("%q: changing or looking?", name)
		}
	})
	for _, name := range slices.Concat(changing, looking) {
		if !slices.Contains(found, name) {
			t.Errorf("there is no command %q", name)
		}
	}
}

func TestSafeguardsListsWhatDestroys(t *testing.T) {
	harmless := []string{ // they only add, end or pause something, or make a dev cluster fail
		"dev drill run", "dev kill", "dev pause", "dev resume", "dev start", "dev stop", "etcd member add", "etcd member promote",
		"lb undrain", "maintenance end", "singleton resume", "token create", "upgrade pause", "watchdog pause", "watchdog resume",
	}
	page := must.Get(os.ReadFile("../../docs/safeguards.md"))(t)
	var listed string
	for line := range strings.Lines(string(page)) {
		if cells := strings.Split(line, "|"); len(cells) > 1 {
			listed += strings.ReplaceAll(cells[1], "`", " ")
		}
	}
	for _, name := range changing {
		if strings.Contains(listed, "hactl "+name+" ") == slices.Contains(harmless, name) {
			t.Errorf("%q: harmless, or a row in docs/safeguards.md?", name)
		}
	}
}

func TestACommandIsAnEvent(t *testing.T) {
	l := masterRoot(t, "127.203.4.13")
	t.Setenv("SUDO_USER", "ada")
	for _, args := range [][]string{
		{"cert", "renew", "--root=" + l.Root, "--reason", "a key may have leaked", "apiserver"},
		{"cert", "renew", "--root=" + l.Root, "--dry-run"},
		{"cert", "renew", "--root=" + l.Root, "--due"},
		{"cert", "ls", "--root=" + l.Root},
	} {
		if _, err := run(t.Context(), args...); err != nil {
			t.Fatalf("%v: %v", args, err)
		}
	}
	if _, err := run(t.Context(), "cert", "renew", "--root="+l.Root, "--wrong"); err == nil {
		t.Error("a wrong flag is taken")
	}
	if _, err := run(t.Context(), "cert", "renew", "--root="+l.Root, "nobody"); err == nil {
		t.Error("a name that is not there is taken")
	}
	events, err := event.Read(l.EventsFile(), event.Query{})
	if err != nil || len(events) == 0 {
		t.Fatalf("%v, %v", events, err)
	}
	e := events[0]
	if e.By != "ada" || e.Source != "command" || e.Action != "cert renew" || e.Reason != "a key may have leaked" || e.Detail != "apiserver" || e.Result != "ok" {
		t.Errorf("the event: %+v", e)
	}
	for _, e := range events[1:] {
		if e.Result == "ok" {
			t.Errorf("nothing was changed by %+v", e)
		}
	}
	out, err := run(t.Context(), "events", "--root="+l.Root)
	if err != nil || !strings.Contains(out, "ada") || !strings.Contains(out, "a key may have leaked") {
		t.Errorf("hactl events: %v\n%s", err, out)
	}
}

// The words of a command are recorded as they were typed, but contain no token.
func TestTheWordsOfACommand(t *testing.T) {
	for _, k := range []struct {
		name, want string
		args       []string
	}{
		{"join", "--worker", []string{"--worker", "--root=/x", "secret"}},
		{"singleton move", "kube-scheduler --to=m2", []string{"--to=m2", "--reason=r", "kube-scheduler"}},
		{"recover", "--lost=m1,m2", []string{"--lost", "m1", "--lost", "m2"}}, // a list, as it is typed
	} {
		got := ""
		app := &cli.App{
			Flags:  []cli.Flag{rootFlag(), &cli.BoolFlag{Name: "worker"}, &cli.StringFlag{Name: "to"}, &cli.StringFlag{Name: "reason"}, &cli.StringSliceFlag{Name: "lost"}},
			Writer: io.Discard,
		}
		app.Commands = []*cli.Command{{Name: "x", Flags: app.Flags, Action: func(c *cli.Context) error { got = wordsOf(c, k.name); return nil }}}
		if err := app.Run(append([]string{"hactl", "x"}, k.args...)); err != nil || got != k.want {
			t.Errorf("%s: %q, %v; want %q", k.name, got, err, k.want)
		}
	}
}
