package supervise

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestRunEveryReportsOnlyNews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answers := []string{"a", "a", "b", "", "b"}
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(len(answers))*time.Second+time.Second/2)
		defer cancel()
		runs, warnings := 0, []string{}
		err := Every(ctx, time.Second, func(context.Context) error {
			runs++
			if why := answers[runs-1]; why != "" {
				return errors.New(why)
			}
			return nil
		}, func(why string) { warnings = append(warnings, why) })
		if err != nil || runs != len(answers) || !slices.Equal(warnings, []string{"a", "b", "b"}) {
			t.Errorf("%v after %d runs, warnings %q", err, runs, warnings)
		}
	})
}
