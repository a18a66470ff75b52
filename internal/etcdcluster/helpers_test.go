package etcdcluster

import (
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/test/membertest"
)

func adminOf(ms []*membertest.Master) *etcdadmin.Admin {
	return etcdadmin.New(etcdadmin.Config{Endpoints: membertest.Endpoints(ms)})
}
