package vip

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/lb/dataplane"
	"github.com/hactl/hactl/internal/vip/link"
)

// A client that only listens, like a watch, does not notice that the holder has lost its power. So each holder
// lists its lasting connections in the lease's note, and its successor ends them: see link.Tickle.

const (
	// tickles is how often the last holder's clients are tickled, since a packet may be lost.
	tickles = 3
	// maxListed limits the connections in a note, for each address, and so the load on etcd.
	maxListed = 1000
	// listEvery is how often a holder looks for new connections. A note above smallNote is only written after
	// an announcement, or it would load etcd four times as much.
	listEvery, smallNote = 250 * time.Millisecond, 2 << 10
)

// notes is where a holder leaves its list: see etcdlock.Lock.
type notes interface {
	Note(ctx context.Context) ([]byte, error)
	SetNote(ctx context.Context, token int64, note []byte) error
}

// clientList is one lease's work on the note.
type clientList struct {
	notes    notes
	balancer Balancer
	tickle   func(server netip.AddrPort, clients []netip.AddrPort) error
	places   []link.Place
	token    int64

	note      []byte            // as it is in etcd
	inherited dataplane.Clients // those of the last holder; nil: not read yet
	tickled   int
}

// tendClients does a round now if announced is closed, and after each further announcement, until ctx ends.
// Before an announcement, a client would send its answer to the last holder. In between, it keeps the note up to date.
func (k *Keeper) tendClients(ctx context.Context, token int64, announced <-chan struct{}) {
	list, said := clientList{notes: k.cfg.Lock, balancer: k.cfg.Balancer, tickle: link.Tickle, places: k.cfg.Places, token: token}, false
	for {
		step := list.write
		select {
		case <-ctx.Done():
			return
		case <-announced:
			announced, step = k.announced.Next(), list.round
		case <-list.due():
		}
		call, cancel := context.WithTimeout(ctx, k.holdFor)
		err := step(call)
		cancel()
		if err != nil && ctx.Err() == nil && !said {
			said = true
			k.cfg.Logger.Warn("watches may hang after a failover of the virtual IP", "err", err)
		}
	}
}

// due fires when to write between two rounds. It is nil until the last holder's note has been read, and after a failed write.
func (l *clientList) due() <-chan time.Time {
	if l.note == nil || len(l.note) > smallNote {
		return nil
	}
	return time.After(listEvery)
}

func (l *clientList) round(ctx context.Context) (err error) {
	if l.inherited == nil {
		if l.note, err = l.notes.Note(ctx); err != nil {
			return err
		}
		l.inherited = inherit(l.note, l.places)
	}
	if l.tickled == tickles {
		clear(l.inherited)
	}
	l.tickled++
	for server, clients := range l.inherited {
		if failed := l.tickle(server, clients); failed != nil {
			err = fmt.Errorf("end the last holder's connections to %s: %w", server, failed)
		}
	}
	return errors.Join(err, l.write(ctx))
}

// write also lists the inherited clients, in case this holder fails before they have all been reached.
func (l *clientList) write(ctx context.Context) error {
	own, err := l.balancer.Clients(ctx)
	if err != nil {
		return err
	}
	note, err := json.Marshal(merge(own, l.inherited))
	if err != nil || bytes.Equal(note, l.note) {
		return err
	}
	l.note = nil // unknown, if no answer comes
	if err = l.notes.SetNote(ctx, l.token, note); err == nil {
		l.note = note
	}
	return err
}

// inherit returns a note's clients of these addresses. It leaves out what it cannot read.
func inherit(note []byte, places []link.Place) dataplane.Clients {
	var all dataplane.Clients
	_ = json.Unmarshal(note, &all)
	ours := dataplane.Clients{}
	for server, clients := range all {
		if slices.ContainsFunc(places, func(p link.Place) bool { return p.Address == server.Addr() }) {
			ours[server] = slices.DeleteFunc(clients, func(c netip.AddrPort) bool { return c.Addr().BitLen() != server.Addr().BitLen() })
		}
	}
	return merge(ours)
}

// merge returns at most maxListed clients of each server, in an order that only changes when they do.
func merge(lists ...dataplane.Clients) dataplane.Clients {
	all := dataplane.Clients{}
	for _, list := range lists {
		for server, clients := range list {
			both := slices.Compact(slices.SortedFunc(slices.Values(slices.Concat(all[server], clients)), netip.AddrPort.Compare))
			all[server] = both[:min(len(both), maxListed)]
		}
	}
	return all
}
