package nodefailover

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/failover"
)

// Path is where an agent says which nodes it does not hear.
const Path = "/v1/silent-nodes"

const (
	// hearingLasts is for how long another master's answer counts, from the question.
	hearingLasts = 2 * time.Second
	// hearingWait is how long a pass waits for answers. Later ones count in the next pass.
	hearingWait = 100 * time.Millisecond
)

// ServeHTTP answers at Path.
func (c *Controller) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	h, _ := c.prober.Hearing()
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(h) // the client may be gone
}

// peer is another master. It is locked while it is being asked.
type peer struct {
	sync.Mutex
	client *api.Client
	answer atomic.Pointer[answer]
}

type answer struct {
	failover.Hearing
	asked time.Time
}

// hearings returns this master's Hearing, and the recent ones of the other voters.
func (l *leader) hearings(ctx context.Context, voters []config.Master) []failover.Hearing {
	var others []*peer
	done, waiting := make(chan struct{}, len(voters)), 0
	for _, m := range voters {
		if m.Name == l.Self.Name {
			continue
		}
		if l.peers[m.Name] == nil {
			l.peers[m.Name] = &peer{}
		}
		o := l.peers[m.Name]
		others = append(others, o)
		if o.TryLock() {
			waiting++
			l.tasks.Go(func() {
				defer o.Unlock()
				l.ask(ctx, o, m)
				done <- struct{}{}
			})
		}
	}
	for late := time.After(hearingWait); waiting > 0; waiting-- {
		select {
		case <-done:
		case <-late:
			waiting = 0
		}
	}
	own, _ := l.prober.Hearing()
	all := []failover.Hearing{own}
	for _, o := range others {
		if a := o.answer.Load(); a != nil && time.Since(a.asked) < hearingLasts {
			all = append(all, a.Hearing)
		}
	}
	return all
}

// ask stores a master's answer. One that gives none, or is of an older release, has no vote.
func (l *leader) ask(ctx context.Context, o *peer, m config.Master) {
	ctx, cancel := context.WithTimeout(ctx, hearingLasts)
	defer cancel()
	if o.client == nil {
		conf, err := api.ClientTLS(l.Layout, m.Address)
		if err != nil {
			return
		}
		if o.client, err = api.NewClient(api.ClientConfig{Address: l.Cluster.AgentAddress(m), TLS: conf}); err != nil {
			return
		}
	}
	a := &answer{asked: time.Now()}
	body, err := o.client.Open(ctx, Path)
	if err == nil {
		text, _ := io.ReadAll(body) // a part of it is no JSON
		err = errors.Join(json.Unmarshal(text, &a.Hearing), body.Close())
	}
	if err != nil {
		o.close()
		return
	}
	o.answer.Store(a)
}

func (o *peer) close() {
	if o.client != nil {
		o.client.Close()
		o.client = nil
	}
}
