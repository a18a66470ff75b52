package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/apply"
)

func TestOnlyTheUsersOwnFileSaysWhichAddonsAreGone(t *testing.T) {
	const bare = "apiVersion: hactl/v1\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 10.0.0.11}]\n"
	const header, entry = apply.WrittenBy + "apply\n", "addons: {shop: {files: [a]}}\n"
	l := layout.Layout{Root: t.TempDir()}
	if err := l.MkdirAll(); err != nil {
		t.Fatal(err)
	}
	mine := filepath.Join(l.Root, "mine.yaml")
	for _, c := range []struct {
		file, text string
		want       bool
	}{{mine, bare, false}, {mine, header + bare, true}, {mine, header + bare + entry, false}, {l.ConfigFile(), bare + entry, true}} {
		if err := os.WriteFile(c.file, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if cluster, err := config.LoadFiles(c.file); err != nil || isCopy(l, c.file, cluster) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
