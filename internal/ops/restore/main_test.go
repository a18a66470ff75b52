package restore

import (
	"testing"

	"github.com/hactl/hactl/internal/etcdcluster"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/parallel"
)

func TestMain(m *testing.M) {
	parallel.AtLeast(5)
	membertest.Main(m, etcdcluster.New)
}
