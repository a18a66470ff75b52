package restore

import (
	"testing"

	"github.com/hactl/hactl/internal/etcdcluster"
	"github.com/hactl/hactl/test/hosttest"
	"github.com/hactl/hactl/test/membertest"
)

func TestMain(m *testing.M) {
	hosttest.Overlap()
	membertest.Main(m, etcdcluster.New)
}
