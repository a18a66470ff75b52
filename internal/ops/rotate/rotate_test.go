package rotate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki/rotation"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// A master that is not yet in this machine's configuration also has the old key.
func TestEveryMemberConfirmsANewKey(t *testing.T) {
	l, c := layout.Layout{Root: t.TempDir()}, config.Default()
	c.Name, c.Masters = "prod", []config.Master{{Name: "m7", Address: "10.0.0.7"}}
	text, err := config.Marshal(c)
	must.Do(t, errors.Join(err, l.MkdirAll(), os.WriteFile(l.ConfigFile(), text, 0o644)))
	r := &session{Options: Options{Layout: l}, etcd: etcdtest.Start(t, 1, etcdtest.Options{}).Client()} // its member is m1
	if names, err := r.participants(); err != nil || !slices.Equal(names, []string{"m7", "m1"}) {
		t.Errorf("%v, %v: want m7 and the member m1", names, err)
	}
}

func TestAnInterruptedRotationNamesTheWayOn(t *testing.T) {
	const again = "hactl secrets rotate --root r --yes"
	for cause, code := range map[error]int{
		context.Canceled:                        exitcode.Failed,
		errors.New("interrupt signal received"): exitcode.Failed,
		context.DeadlineExceeded:                exitcode.TimedOut,
		rotation.ErrTakenOver:                   exitcode.Refused,
	} {
		err := withResumeHint(fmt.Errorf("waiting for m2: %w", cause), again)
		var printed strings.Builder
		exitcode.Print(&printed, "hactl", err)
		if exitcode.Of(err) != code || !strings.Contains(printed.String(), again) {
			t.Errorf("%v: exit code %d, want %d:\n%s", cause, exitcode.Of(err), code, &printed)
		}
	}
}
