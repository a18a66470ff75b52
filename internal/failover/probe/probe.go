// Package probe tells a master which nodes it does not hear. It needs no program on them but the kubelet.
//
// It keeps a TLS connection to each kubelet, and sends a ping in every round. While there is no answer, it also
// opens a TCP connection, which the node's kernel accepts or refuses even if the kubelet is starved or
// restarting. A node is silent after three rounds without either answer.
//
// Only a node that has shown its certificate is ever silent. Rounds are counted, and not time, so a master that was
// paused concludes nothing from its pause.
package probe

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/failover/witness"
)

// Every is the least pause between two rounds.
const Every = 400 * time.Millisecond

// ping is a request that Go's HTTP server answers itself, so the kubelet neither authenticates nor logs it.
// A kubelet may not speak HTTP/2, which has pings of its own.
const ping = "OPTIONS * HTTP/1.1\r\nHost: kubelet\r\n\r\n"

// These count rounds.
const (
	silentAfter    = 3
	reconnectAfter = 15  // without an answer to a ping
	maxPause       = 750 // between two attempts at a node that was never heard
)

// Node is a node that is to be probed.
type Node struct {
	Address string // host:port of its kubelet
	Marked  bool   // a master has called it silent, so it was heard once
}

// Prober probes nodes. Its methods may be called concurrently.
type Prober struct {
	// TLS returns a new configuration for a connection to a node. It fails with witness.ErrUnexpectedCert for other machines.
	TLS func(node string) *tls.Config
	// Dial opens TCP connections.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	mu      sync.Mutex
	targets map[string]*target
	tasks   sync.WaitGroup
}

type target struct {
	Node
	name        string
	known       bool      // it has shown its certificate, or is marked
	heard       bool      // it has answered this process
	rounds      int       // begun since its last answer
	conn        *tls.Conn // nil: there is none
	pings       int       // sent since the last answer on conn
	handshaking bool      // a handshake is under way
	pause, in   int       // rounds between two attempts, and until the next, while it is unknown
}

// Set adds or changes a node, or removes one without an address. If the node was never heard, the next round tries it.
func (p *Prober) Set(name string, n Node) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.targets[name]
	if t != nil && t.Address != n.Address {
		t.disconnect()
		delete(p.targets, name)
		t = nil
	}
	if n.Address == "" {
		return
	}
	if p.targets == nil {
		p.targets = map[string]*target{}
	}
	if t == nil {
		t = &target{Node: n, name: name}
		p.targets[name] = t
	}
	t.Marked, t.known, t.in = n.Marked, t.known || n.Marked, 0
}

// Hearing returns what this master hears, and how many nodes it has never heard.
func (p *Prober) Hearing() (h failover.Hearing, unknown int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	h.Silent = map[string]time.Duration{}
	for name, t := range p.targets {
		switch {
		case !t.known:
			unknown++
		case t.rounds > silentAfter:
			h.Silent[name] = time.Duration(t.rounds-1) * Every
		case t.Marked && t.heard:
			h.Heard = append(h.Heard, name)
		}
	}
	return h, unknown
}

// Round probes all nodes without waiting for them. Its work ends with ctx.
func (p *Prober) Round(ctx context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.targets {
		if !t.known {
			t.in--
			if t.in < 0 {
				t.pause = min(t.pause+t.pause/4+1, maxPause)
				t.in = t.pause
				p.tasks.Go(func() { p.connect(ctx, t) })
			}
			continue
		}
		t.ping()
		t.rounds++
		if t.rounds > 1 || t.conn == nil {
			p.tasks.Go(func() { p.connect(ctx, t) })
		}
	}
}

// Wait returns when the work of all rounds has ended.
func (p *Prober) Wait() { p.tasks.Wait() }

// connect opens a TCP connection, and keeps it if the node has none.
func (p *Prober) connect(ctx context.Context, t *target) {
	short, cancel := context.WithTimeout(ctx, silentAfter*Every)
	raw, err := p.Dial(short, "tcp", t.Address)
	cancel()
	p.mu.Lock()
	responded := err == nil || errors.Is(err, syscall.ECONNREFUSED)
	if t.known && responded {
		t.answered()
	}
	keep := err == nil && t.conn == nil && !t.handshaking
	t.handshaking = t.handshaking || keep
	p.mu.Unlock()
	if err != nil {
		return
	}
	defer raw.Close()
	if keep {
		defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
		p.listen(t, raw)
	}
}

// listen greets the kubelet, and then takes whatever it sends for an answer.
func (p *Prober) listen(t *target, raw net.Conn) {
	conn := tls.Client(raw, p.TLS(t.name))
	_ = raw.SetDeadline(time.Now().Add(reconnectAfter * Every))
	_, err := io.WriteString(conn, ping)
	if err == nil {
		err = raw.SetDeadline(time.Time{})
	}
	p.mu.Lock()
	t.handshaking = false
	ok := err == nil && p.targets[t.name] == t
	if ok {
		t.conn, t.pings, t.known, t.pause, t.in = conn, 0, true, 0, 0
		t.answered()
	} else if errors.Is(err, witness.ErrUnexpectedCert) && !t.Marked {
		t.known = false
	}
	p.mu.Unlock()
	for buffer := make([]byte, 256); ok; {
		_, err := conn.Read(buffer)
		p.mu.Lock()
		ok = err == nil
		if ok {
			t.pings = 0
			t.answered()
		} else if t.conn == conn {
			t.conn = nil
		}
		p.mu.Unlock()
	}
}

// ping never blocks, since so few pings fit into any socket's buffer.
func (t *target) ping() {
	if t.conn == nil {
		return
	}
	t.pings++
	if _, err := io.WriteString(t.conn, ping); err != nil || t.pings > reconnectAfter {
		t.disconnect()
	}
}

func (t *target) answered() { t.heard, t.rounds = true, 0 }

func (t *target) disconnect() {
	if t.conn != nil {
		_ = t.conn.NetConn().Close() // TLS would first write an alert
		t.conn = nil
	}
}
