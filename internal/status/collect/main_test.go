package collect

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/hactl/hactl/test/etcdtest"
)

func TestMain(m *testing.M) {
	etcdtest.Main()
	goleak.VerifyTestMain(m)
}
