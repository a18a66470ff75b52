package vip

import (
	"context"
	"encoding/json"
	"net/netip"
	"testing"

	"github.com/hactl/hactl/internal/lb/dataplane"
	"github.com/hactl/hactl/internal/vip/link"
	"github.com/hactl/hactl/test/must"
)

func TestOnlyClientsOfTheOwnAddressesAreInherited(t *testing.T) {
	for note, want := range map[string]string{
		"": "{}", "null": "{}", `{"10.0.0.10:6443": 7`: "{}",
		`{"10.0.0.11:22": ["10.0.0.1:1"]}`:                                                  "{}",
		`{"10.0.0.10:6443": ["10.0.0.2:1", "", "[fd00::1]:1", "10.0.0.1:1", "10.0.0.2:1"]}`: `{"10.0.0.10:6443":["10.0.0.1:1","10.0.0.2:1"]}`,
	} {
		got := must.Get(json.Marshal(inherit([]byte(note), []link.Place{{Address: netip.MustParseAddr("10.0.0.10")}})))(t)
		if string(got) != want {
			t.Errorf("%s: %s, want %s", note, got, want)
		}
	}
}

func TestANoteIsBounded(t *testing.T) {
	server, many := netip.MustParseAddrPort("10.0.0.10:6443"), dataplane.Clients{}
	for port := range uint16(2 * maxListed) {
		many[server] = append(many[server], netip.AddrPortFrom(server.Addr().Next(), port))
	}
	if n := len(merge(many, many)[server]); n != maxListed {
		t.Errorf("%d clients are listed", n)
	}
}

// memoryNote is a lease's note, and a balancer with clients.
type memoryNote struct {
	Balancer
	clients dataplane.Clients
	note    []byte
	writes  int
}

func (m *memoryNote) Clients(context.Context) (dataplane.Clients, error) { return m.clients, nil }
func (m *memoryNote) Note(context.Context) ([]byte, error)               { return m.note, nil }

func (m *memoryNote) SetNote(_ context.Context, _ int64, note []byte) error {
	m.note, m.writes = note, m.writes+1
	return nil
}

// The first successor fails after one round, and its packet was lost.
func TestClientsOutliveTwoHolders(t *testing.T) {
	server, client := netip.MustParseAddrPort("10.0.0.10:6443"), netip.MustParseAddrPort("10.0.0.1:1")
	m := &memoryNote{clients: dataplane.Clients{server: {client}}}
	hold := func(rounds int) (tickled int) {
		l := clientList{notes: m, balancer: m, places: []link.Place{{Address: server.Addr()}}}
		l.tickle = func(_ netip.AddrPort, clients []netip.AddrPort) error { tickled += len(clients); return nil }
		for range rounds {
			must.Do(t, l.round(t.Context()))
		}
		m.clients = nil
		return tickled
	}
	if got := [...]int{hold(10), hold(1), hold(10), hold(10)}; got != [...]int{0, 1, tickles, 0} || m.writes != 2 {
		t.Errorf("the four holders have sent %v packets, and written the note %d times", got, m.writes)
	}
}

// A write before the first round would replace the last holder's clients.
func TestOnlyASmallNoteIsWrittenBetweenRounds(t *testing.T) {
	server, m := netip.MustParseAddrPort("10.0.0.10:6443"), &memoryNote{clients: dataplane.Clients{}}
	l := clientList{notes: m, balancer: m}
	unread := l.due() != nil
	must.Do(t, l.round(t.Context()))
	small := l.due() != nil
	for port := range uint16(maxListed) {
		m.clients[server] = append(m.clients[server], netip.AddrPortFrom(server.Addr().Next(), port))
	}
	must.Do(t, l.write(t.Context()))
	if large := l.due() != nil; unread || !small || large {
		t.Errorf("a write is due before the first round: %v, with a small note: %v, with a large one: %v", unread, small, large)
	}
}
