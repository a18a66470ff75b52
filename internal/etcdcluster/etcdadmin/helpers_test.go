package etcdadmin

import (
	"testing"

	"github.com/hactl/hactl/test/membertest"
)

// calmMasters keep their leader on a busy machine. During an election, a change would rightly be refused.
func calmMasters(t *testing.T, n int) []*membertest.Master {
	return membertest.MakeCalm(membertest.NewMasters(t, n))
}

func adminOf(ms []*membertest.Master) *Admin {
	var eps []string
	for _, m := range ms {
		eps = append(eps, m.Cfg.ClientURL)
	}
	return New(Config{Endpoints: eps})
}
