package command

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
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
