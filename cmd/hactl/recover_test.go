package main

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
)

// systemd does not run the masters of hactl dev.
func TestRecoverHintsForDev(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "dev.json"), []byte(`{"format": 1, "masters": 3}`), 0o644); err != nil {
		t.Fatal(err)
	}
	const hint = "start etcd on each of them: systemctl start hactl-etcd; hactl status"
	refused := exitcode.Errorf(exitcode.Refused, "a quorum").WithHint(hint)
	e := &env{getenv: func(string) string { return "" }}
	for root, want := range map[string]string{
		"":                       hint,
		t.TempDir():              hint,
		filepath.Join(dir, "m4"): hint,
		filepath.Join(dir, "m2"): "start etcd on each of them: hactl dev start MASTER --dir " + dir + "; hactl dev status --dir " + dir,
	} {
		var got *exitcode.Error
		if err := devHints(layout.Layout{Root: root}, e, refused); !errors.As(err, &got) || got.Hint != want || got.Code != exitcode.Refused {
			t.Errorf("%q: %+v, want %q", root, got, want)
		}
	}
}
