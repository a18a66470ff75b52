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
	return New(Config{Endpoints: membertest.Endpoints(ms)})
}
