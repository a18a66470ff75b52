package steps

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"syscall"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
)

// Say prints a line of a command that shows no clock. What the line quotes cannot control the terminal.
func Say(progress io.Writer, format string, args ...any) {
	fmt.Fprintln(progress, plain.Text(fmt.Sprintf(format, args...)))
}

// List joins names as a sentence does: "a, b and c".
func List(names []string) string {
	n := len(names)
	if n < 2 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:n-1], ", ") + " and " + names[n-1]
}

// Unwritten adds a hint for the usual reasons why files cannot be written in dir.
func Unwritten(what, dir string, err error) error {
	if err == nil {
		return nil
	}
	e := exitcode.Errorf(exitcode.Failed, "%s: %w", what, err)
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return e.WithHint("make room on the disk of %s (df -h %s); then run the same command again", dir, dir)
	case errors.Is(err, syscall.EROFS):
		return e.WithHint("mount the disk of %s writable (dmesg | tail shows why it is not); then run the same command again", dir)
	case errors.Is(err, fs.ErrPermission):
		return e.WithHint("run it as root")
	}
	return e
}

// Confirm asks the user a question before a command destroys something. A dry run does not ask.
type Confirm func(question string) (yes bool, err error)

// Ask formats the question and asks it. A nil Confirm answers yes, and an error is never a yes.
func (c Confirm) Ask(format string, args ...any) (yes bool, err error) {
	if c == nil {
		return true, nil
	}
	yes, err = c(fmt.Sprintf(format, args...))
	return yes && err == nil, err
}
