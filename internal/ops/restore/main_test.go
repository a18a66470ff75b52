package restore

import (
	"testing"

	"github.com/hactl/hactl/internal/etcdcluster"
	"github.com/hactl/hactl/test/membertest"
)

func TestMain(m *testing.M) { membertest.Main(m, etcdcluster.New) }
