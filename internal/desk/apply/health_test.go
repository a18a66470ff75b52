package apply

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/status"
)

// afterWaiting is a master's reply to the wait for all add-ons; empty: one is not ready.
type afterWaiting string

func (reply afterWaiting) Run(_ context.Context, c remote.Command) error {
	if reply == "" && slices.Contains(c.Args, "sync") {
		return &remote.ExitError{Code: exitcode.Unhealthy, Stderr: "not ready"}
	}
	_, err := io.WriteString(c.Stdout, string(reply))
	return err
}

func TestARunWithoutChangesWaitsForTheAddons(t *testing.T) {
	for _, c := range []struct {
		reply  afterWaiting
		dryRun bool
		want   string // the exit code, the count and the notes
	}{
		{"", false, "4 0 []"},
		{"", true, "0 0 []"},
		{`{"unready": 0}`, false, "0 0 []"},
		{`{"unready": 1, "notes": ["w1 is off"]}`, false, "0 1 [w1 is off]"},
		{`{}`, false, "0 0 [the hactl on m1 is too old"},
	} {
		r := running(configOn(clusterOf(t, oneMaster), c.reply), status.Healthy)
		r.DryRun = c.dryRun
		err := r.takeFrom(t.Context(), "await the add-ons", "await the add-ons")
		if got := fmt.Sprint(exitcode.Of(err), r.result.Unready, r.result.Notes); !strings.HasPrefix(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
