package main

import (
	"bytes"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
	"github.com/hactl/hactl/internal/addons/manifest"
	"github.com/hactl/hactl/internal/ops/addon"
)

func exampleAddon() (addon.Info, *addon.Result) {
	at := time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)
	web, data := addons.Ref{Group: "apps", Kind: "Deployment", Namespace: "shop", Name: "web"}, addons.Ref{Kind: "Namespace", Name: "old"}
	info := addon.Info{
		Name: "shop", Enabled: true, Policy: addons.CreateOnce, Generation: 3, Changed: at, Objects: 4, Ready: 3,
		State: addons.Progressing, Since: at, Message: "Deployment shop/web: 1 of 2", Drifted: []addons.Ref{web}, Kept: []addons.Ref{data},
	}
	return info, &addon.Result{
		Name: "shop", Addon: &info, Warnings: []manifest.Fault{{File: "a.yaml", Line: 7, Message: "is left out"}},
		Changes: []addon.Change{
			{Ref: web, Action: applier.Update, Diff: "@@ -1 +1 @@\n-  a: 1\n+  a: 2\n"},
			{Ref: data, Action: applier.Keep, Reason: "it may hold data"},
			{Ref: addons.Ref{Kind: "Service", Namespace: "shop", Name: "web"}, Action: applier.Unchanged},
		},
	}
}

// The formats of -o json are stable (docs/reference/json.md).
func TestAddonOutput(t *testing.T) {
	info, result := exampleAddon()
	all := []addon.Info{{Name: "logging", BuiltIn: true, Policy: addons.Managed, State: addons.Disabled}, info}
	var ls, apply, text bytes.Buffer
	writeJSON(&ls, addon.Listing{Addons: all})
	writeJSON(&apply, result)
	printAddons(&text, all)
	printAddon(&text, info)
	printAddonDiff(&text, result)
	printAddonResult(&text, result, false)
	printAddonResult(&text, result, true)
	for path, got := range map[string][]byte{"testdata/addon-ls.json": ls.Bytes(), "testdata/addon-apply.json": apply.Bytes(), "testdata/addon.txt": text.Bytes()} {
		if *update {
			os.WriteFile(path, got, 0o644)
		}
		if want, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s differs (%v):\n%s", path, err, got)
		}
	}
}

func TestAddonTextStaysText(t *testing.T) {
	const odd = "x\x1b[2J\ry"
	info, result := exampleAddon()
	info.Message, info.Drifted[0].Name, info.Kept[0].Name = odd, odd, odd
	info.Repairs = []addons.Repair{{Ref: addons.Ref{Name: odd}, Fields: []string{odd}}}
	result.Addon, result.Changes[0].Name, result.Changes[0].Diff, result.Changes[1].Reason = &info, odd, odd, odd
	var out strings.Builder
	printAddons(&out, []addon.Info{info})
	printAddon(&out, info)
	printAddonDiff(&out, result)
	printAddonResult(&out, result, false)
	if strings.ContainsAny(out.String(), "\x1b\r") {
		t.Errorf("%q", out.String())
	}
}
