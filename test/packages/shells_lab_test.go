//go:build lab

package packages

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The tab key works in a real zsh and a real fish. The tests of cmd/hactl cover bash.
func TestShellsComplete(t *testing.T) {
	root := clone(t)
	output(t, root, nil, "deploy/vagrant/lxc/packages", "zsh", "fish")
	bin := filepath.Join(root, "bin")
	if _, err := os.Stat(filepath.Join(bin, "hactl")); err != nil {
		t.Fatalf("%v: run `make build` first", err)
	}
	env := []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "HOME=" + t.TempDir()}

	for line, want := range map[string]string{
		"hactl vers":                      "version\tprint the version",
		"hactl status -o ":                "table wide json yaml",
		"hactl status --output=y":         "--output=yaml",
		"hactl completion ":               "bash zsh fish",
		"hactl config validate /etc/host": "/etc/hostname",
	} {
		got := output(t, root, env, "fish", "--no-config", "-c", "hactl completion fish | source; complete -C $argv[1]", line)
		for word := range strings.SplitSeq(want, " ") {
			if !strings.Contains(got, strings.Split(word, "\t")[0]) {
				t.Errorf("fish, %q: got %q, want %q", line, got, want)
			}
		}
	}

	// zsh completes only in a terminal, so type a line with a tab there, and check which command
	// ran.
	folder := t.TempDir()
	output(t, root, env, "sh", "-c", `hactl completion zsh >"$0"/_hactl`, folder)
	for name, load := range map[string]string{
		"sourced":                `autoload -Uz compinit; compinit -D -u; source <(hactl completion zsh)`,
		"from a folder of fpath": `fpath=(` + folder + ` $fpath); autoload -Uz compinit; compinit -D -u`,
	} {
		const script = `
zmodload zsh/zpty
zpty shell zsh -f -i
zpty -w shell "$1"
zpty -w shell $'hactl vers\t-o js\t'
zpty -r shell said '*"platform"*}*'
print -r -- $said
zpty -d shell`
		if got := output(t, root, env, "zsh", "-f", "-c", script, "zsh", load); !strings.Contains(got, `"version": "v`) {
			t.Errorf("zsh, %s: got %q", name, got)
		}
	}
}
