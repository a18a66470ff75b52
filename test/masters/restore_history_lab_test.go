//go:build lab

package masters

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/drill/history"
	"github.com/hactl/hactl/internal/drill/history/configmaps"
	"github.com/hactl/hactl/test/testwait"
)

// past records what clients of the API wrote and read.
type past struct {
	history.History
	clients []history.Store
	end     func()
}

// remember starts clients that write and read through the hosts' front doors until judge is called.
func (m *masters) remember(t *testing.T, names ...string) *past {
	t.Helper()
	p := &past{History: history.History{Every: 250 * time.Millisecond}} // the API servers keep each client's list for a while
	doors := m.doors(t, names...)
	for i := range names {
		p.clients = append(p.clients, configmaps.Store{HTTP: doors.clients[i], Server: doors.doors[i], Namespace: "default"})
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); p.Run(ctx, p.clients...) }()
	p.end = func() { stop(); <-done }
	t.Cleanup(p.end)
	return p
}

func (p *past) progress(t *testing.T, what string) {
	t.Helper()
	before := p.Acknowledged()
	testwait.For(t, "writes "+what, patience, func() error {
		if n := p.Acknowledged() - before; n < 20 {
			return fmt.Errorf("%d were acknowledged", n)
		}
		return nil
	})
}

func (p *past) judge(t *testing.T) {
	t.Helper()
	p.end()
	for _, c := range p.clients {
		if err := p.Read(t.Context(), c); err != nil {
			t.Error(err)
		}
	}
	r, err := p.Check()
	t.Logf("measure: %+v", r)
	if err != nil {
		t.Error(err)
	}
}
