package etcdcluster

import (
	"testing"

	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/test/membertest"
)

func adminOf(ms []*membertest.Master) *etcdadmin.Admin {
	var eps []string
	for _, m := range ms {
		eps = append(eps, m.Cfg.ClientURL)
	}
	return etcdadmin.New(etcdadmin.Config{Endpoints: eps})
}

// soleMember returns a master that serves as the only member of its cluster.
func soleMember(t *testing.T) *membertest.Master {
	t.Helper()
	ms := membertest.NewMasters(t, 1)
	membertest.StartAll(ms)
	return ms[0]
}
