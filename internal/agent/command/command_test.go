package command

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/must"
)

func TestLastLineOfACommand(t *testing.T) {
	var printed strings.Builder
	exitcode.PrintJSON(&printed, exitcode.Errorf(exitcode.Refused, "no room\nin two lines").WithHint("another disk"))
	_, err := output(exec.Command("sh", "-c", `[ "$HACTL_ERROR_FORMAT" = json ] && printf 'working\n%s' "$0" >&2; exit 3`, printed.String()))
	var coded *exitcode.Error
	if !errors.As(err, &coded) || coded.Code != exitcode.Refused || coded.Hint != "another disk" || err.Error() != "no room\nin two lines" {
		t.Errorf("%q became %q, %+v", printed.String(), err, coded)
	}
	if got := Details(err); got != "working no room in two lines" {
		t.Errorf("the details are %q", got)
	}
	_, err = output(exec.Command("sh", "-c", "echo Failed to connect to bus >&2; exit 1"))
	if err == nil || err.Error() != "Failed to connect to bus" || Details(err) != err.Error() {
		t.Error(err)
	}
}

func TestOutputThroughFiles(t *testing.T) {
	bin, dir := t.TempDir(), t.TempDir()
	script := "#!/bin/sh\necho result >>\"${1#--property=StandardOutput=append:}\"; echo no room >>\"${2#--property=StandardError=append:}\"; exit $3\n"
	must.Do(t, os.WriteFile(filepath.Join(bin, "systemd-run"), []byte(script), 0o755))
	t.Setenv("PATH", bin)
	if out, err := throughFiles(t.Context(), dir, []string{"0"}); err != nil || string(out) != "result\n" {
		t.Errorf("%q, %v", out, err)
	}
	if _, err := throughFiles(t.Context(), dir, []string{"3"}); err == nil || err.Error() != "no room" {
		t.Error(err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left %v, %v", left, err)
	}
}
