package steps

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
)

func TestWriteErrorsHaveAHint(t *testing.T) {
	for cause, hint := range map[error]string{
		syscall.ENOSPC: "make room", syscall.EDQUOT: "make room", syscall.EROFS: "writable", syscall.EACCES: "root", syscall.EIO: "",
	} {
		var coded *exitcode.Error
		err := Unwritten("journal", "/var/lib/hactl", fmt.Errorf("write: %w", cause))
		if !errors.As(err, &coded) || coded.Code != exitcode.Failed || !errors.Is(err, cause) || !strings.Contains(coded.Hint, hint) || hint == "" && coded.Hint != "" {
			t.Errorf("%v: %+v, want a hint with %q", cause, err, hint)
		}
	}
	if err := Unwritten("journal", "/var/lib/hactl", nil); err != nil {
		t.Errorf("nothing went wrong: %v", err)
	}
}
