package systemd

import (
	"os"
	"testing"

	"go.uber.org/goleak"

	"github.com/hactl/hactl/test/unitstest"
)

func TestMain(m *testing.M) {
	if code, ok := unitstest.Helper(os.Args); ok {
		os.Exit(code)
	}
	goleak.VerifyTestMain(m)
}
