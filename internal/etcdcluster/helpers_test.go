package etcdcluster

import (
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
