package mesh

import (
	"sync"

	"github.com/hashicorp/memberlist"
)

// events passes memberlist's events on until its shutdown, which the timers of suspicions outlive.
type events struct {
	mu sync.RWMutex
	to memberlist.EventDelegate // nil: they are dropped
}

func (e *events) pass(notify func(memberlist.EventDelegate, *memberlist.Node), n *memberlist.Node) {
	e.mu.RLock()
	defer e.mu.RUnlock()
	if e.to != nil {
		notify(e.to, n)
	}
}

func (e *events) NotifyJoin(n *memberlist.Node)   { e.pass(memberlist.EventDelegate.NotifyJoin, n) }
func (e *events) NotifyLeave(n *memberlist.Node)  { e.pass(memberlist.EventDelegate.NotifyLeave, n) }
func (e *events) NotifyUpdate(n *memberlist.Node) { e.pass(memberlist.EventDelegate.NotifyUpdate, n) }

func (e *events) end() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.to = nil
}
