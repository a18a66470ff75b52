package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// tools/parts.sh does for make nightly and make figures what this command does for make lab.
func TestPartsGoOnWhereTheyStopped(t *testing.T) {
	const script = `set -euo pipefail; . ../../tools/parts.sh
		parts() {
			echo 'fails 5 printf "$part " >>"$DIR/ran"; test -e "$DIR/mended"; true'
			echo 'good  5 printf "$part " >>"$DIR/ran"'
			echo 'hangs 0.001 sleep 600'
		}
		key() { cat "$DIR/$1.source" 2>/dev/null || true; }
		run_parts "$DIR" "$@"`
	dir := t.TempDir()
	run := func(code int, says string, parts ...string) {
		t.Helper()
		out := &printed{}
		cmd := exec.CommandContext(t.Context(), "bash", append([]string{"-c", script, "sample"}, parts...)...)
		cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "DIR="+dir), out, out
		if err := cmd.Run(); cmd.ProcessState.ExitCode() != code {
			t.Errorf("parts %v: %v, want exit code %d", parts, err, code)
		}
		out.has(t, says)
	}
	run(2, `no part "god"; there are: fails good hangs`, "god")
	run(1, "(?s)fails +FAILED.*good +done.*hangs +TIMED OUT.*these failed: fails hangs;")
	write(t, filepath.Join(dir, "mended"), "")
	run(0, "good +already done", "fails", "good")
	write(t, filepath.Join(dir, "good.source"), "changed")
	run(0, `(?s)due +good +last took \d+ s.*fails +already done.*good +done`, "fails", "good")
	if ran, _ := os.ReadFile(filepath.Join(dir, "ran")); string(ran) != "fails good fails good " {
		t.Errorf("these ran: %s", ran)
	}
}
