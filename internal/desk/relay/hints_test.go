package relay

import (
	"io"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
)

func prodHints() *Hints {
	return &Hints{Flags: "--context prod", Relayed: []string{"status", "upgrade apply", "backup verify"}, OnMaster: []string{"reset", "lb status"}}
}

func TestHintsAreAdapted(t *testing.T) {
	for _, c := range []struct{ line, note string }{ // @ stands for the flags
		{"try: hactl status@", ""},
		{"hactl upgrade apply@ continues it or hactl status@ -o wide shows why", ""},
		{"on m2: hactl reset, then hactl status; hactl status@", ""},
		{"hactl status on a master; hactl reset there", ""},
		{"hactl backup verify --identity KEY; hactl status --help; hactl status --context x", ""},
		{"Upgrade hactl to v1? hactl upgrade is hactl statuses; hactl apply; hactl", ""},
		{"hactl lb status; hactl reset; hactl lb status; hactl status@", "type hactl lb status and hactl reset on a machine of the cluster"},
	} {
		h := prodHints()
		if got, want := h.Adapt(strings.ReplaceAll(c.line, "@", "")), strings.ReplaceAll(c.line, "@", " --context prod"); got != want || h.Note() != c.note {
			t.Errorf("got %q and %q, want %q and %q", got, h.Note(), want, c.note)
		}
	}
}

func TestHintsInPieces(t *testing.T) {
	var out strings.Builder
	w := prodHints().Writer(&out)
	for _, c := range "try: hactl status\nUpgrade hactl? [y/N] " {
		io.WriteString(w, string(c))
	}
	want := "try: hactl status --context prod\nUpgrade hactl? [y/N] "
	if out.String() != want {
		t.Errorf("%q", &out)
	}
	if io.WriteString(w, "cut off"); w.Close() != nil || out.String() != want+"cut off" {
		t.Errorf("%q", &out)
	}
}

func TestHintsForOtherMachines(t *testing.T) {
	h := prodHints()
	h.Relayed, h.File, h.Via = append(h.Relayed, "logs"), "my prod.yaml", "m1"
	h.Machines = []config.Machine{{Name: "m1", Master: true, SSH: config.SSH{Host: "a", User: "root"}}, {Name: "w1", SSH: config.SSH{Host: "b", Jump: "j"}}}
	for line, want := range map[string]string{
		"on m1 and w1: journalctl -u kubelet -n 50\n":  "hactl logs --context prod --via m1 kubelet; ssh -t -J j -- b sudo journalctl -u kubelet -n 50\n",
		"on w1: hactl reset, then hactl status":        "ssh -t -J j -- b sudo hactl reset, then ssh -t -J j -- b sudo hactl status",
		"try: hactl lb status; on m9: hactl lb status": "try: ssh -t -l root -- a hactl lb status; on m9: hactl lb status",
		"on m1 and m9: hactl reset":                    "on m1 and m9: hactl reset",
		"then hactl bootstrap on each master":          "then hactl apply -f 'my prod.yaml'",
	} {
		if got := h.Adapt(line); got != want || h.Note() != "" {
			t.Errorf("got %q and %q, want %q", got, h.Note(), want)
		}
	}
}
