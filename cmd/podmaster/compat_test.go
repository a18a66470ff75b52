package main

import (
	"io"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/compat"
	"github.com/hactl/hactl/test/must"
)

func TestFlagsOfTheFirstReleaseWork(t *testing.T) {
	now, err := compat.Help("podmaster", func(args ...string) (string, error) {
		var b strings.Builder
		err := newApp(&env{stdout: &b, stderr: io.Discard}).RunContext(t.Context(), append([]string{"podmaster"}, args...))
		return b.String(), err
	})
	must.Do(t, err)
	for _, lost := range compat.LostOptions("podmaster", now) {
		t.Error(lost)
	}
}
