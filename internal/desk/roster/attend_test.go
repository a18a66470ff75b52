package roster

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
)

func TestOnlyALostConnectionLetsAMaintenanceLapse(t *testing.T) {
	const renewals, forGood = "renew --lapse=5m w1; renew --lapse=5m w1", "; renew --lapse=0 w1"
	lost := exitcode.Errorf(exitcode.Unreachable, "the connection is lost")
	for name, c := range map[string]struct {
		result, cause error
		want          string
	}{
		"it is done":             {nil, nil, renewals},
		"it fails":               {errors.New("no kubelet"), nil, renewals + forGood},
		"Ctrl-C":                 {context.Canceled, context.Canceled, renewals + forGood},
		"the machine is lost":    {lost, nil, renewals},
		"the run's lock is lost": {context.Canceled, lost, renewals},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			var asked []string
			ask := func(ctx context.Context, args ...string) {
				if ctx.Err() == nil {
					asked = append(asked, strings.Join(args, " "))
				}
			}
			err := Attend(ctx, "w1", ask, func() error {
				time.Sleep(150 * time.Second)
				if c.cause != nil {
					cancel(c.cause)
				}
				return c.result
			})
			time.Sleep(time.Hour)
			if got := strings.Join(asked, "; "); got != c.want || !errors.Is(err, c.result) {
				t.Errorf("%s: %v, after %q; want %q", name, err, got, c.want)
			}
		})
	}
}
