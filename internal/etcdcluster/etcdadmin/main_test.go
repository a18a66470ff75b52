package etcdadmin_test

import (
	"testing"

	"github.com/hactl/hactl/internal/etcdcluster"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/parallel"
)

func TestMain(m *testing.M) {
	parallel.AtLeast(6)
	membertest.Main(m, etcdcluster.New)
}
