package etcdadmin

import "github.com/hactl/hactl/test/membertest"

func adminOf(ms []*membertest.Master) *Admin {
	var eps []string
	for _, m := range ms {
		eps = append(eps, m.Cfg.ClientURL)
	}
	return New(Config{Endpoints: eps})
}
