package vip

import (
	"errors"
	"time"

	"github.com/hactl/hactl/internal/vip/link"
)

// During a planned move the balancer ignores new clients, which would only repeat their SYN after a second. So the
// holder keeps a copy of each SYN, and forwards it to the master that announces the address next.

// lateSYNs is how long after the successor's announcement a SYN may still be on its way to this machine.
const lateSYNs = 50 * time.Millisecond

// keepSYNs begins that. Call the function that it returns when the addresses are gone, and before the lease is released.
func (k *Keeper) keepSYNs() (forward func()) {
	if k.routed() || k.cfg.SingleMaster { // nobody would announce the addresses
		return func() {}
	}
	var forwards []func()
	for _, p := range k.cfg.Places {
		l, err := p.Find()
		var syns *link.SYNs
		if err == nil {
			syns, err = l.KeepSYNs()
		}
		if err != nil {
			k.warnOfSYNs(err)
			continue
		}
		forwards = append(forwards, func() { k.forwardSYNs(l, syns) })
	}
	return func() {
		for _, f := range forwards {
			f()
		}
	}
}

// forwardSYNs listens for the successor from now on, and does the rest in the background.
func (k *Keeper) forwardSYNs(l link.Link, syns *link.SYNs) {
	n, err := l.Neighbours()
	if err != nil {
		k.warnOfSYNs(errors.Join(err, syns.Close()))
		return
	}
	k.forwarding.Go(func() {
		defer syns.Close()
		defer n.Close()
		successor, err := n.Await(link.Pause) // later, the clients have repeated them
		if successor != nil {
			err = syns.Forward(successor)
			time.Sleep(lateSYNs)
			err = errors.Join(err, syns.Forward(successor))
		}
		k.warnOfSYNs(err)
	})
}

func (k *Keeper) warnOfSYNs(err error) {
	if err != nil {
		k.cfg.Logger.Warn("new clients of the virtual IP may wait for a second", "err", err)
	}
}
