package etcdadmin

import (
	"testing"

	"github.com/hactl/hactl/test/membertest"
)

// calmMasters keep their leader on a busy machine. During an election, a change would rightly be refused.
func calmMasters(t *testing.T, n int) []*membertest.Master {
	ms := membertest.NewMasters(t, n)
	for _, m := range ms {
		m.Cfg.Heartbeat, m.Cfg.Election = membertest.Calm.Heartbeat, membertest.Calm.Election
	}
	return ms
}

func adminOf(ms []*membertest.Master) *Admin {
	var eps []string
	for _, m := range ms {
		eps = append(eps, m.Cfg.ClientURL)
	}
	return New(Config{Endpoints: eps})
}
