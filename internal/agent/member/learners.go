package member

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

const (
	// learnersEvery is the pause between two checks for learners.
	learnersEvery = 2 * time.Second
	// learnerDeadline is how long a learner may be silent, before it starts or later. A cluster
	// can have only one learner, so one that never starts would keep all others out. A learner
	// that answers has as much time as it needs to fetch a snapshot.
	learnerDeadline = 10 * time.Minute
	// peerTimeout is how long a learner's peer port may take for a handshake.
	peerTimeout = 3 * time.Second
)

// Learners manages new members: the master whose member leads promotes learners that have
// caught up, and removes those that never started or died, so that a machine that dies while
// joining leaves nothing behind.
type Learners struct {
	part.Env
	Admin *etcdadmin.Admin
	learnerRules
}

// Run checks until ctx ends.
func (l *Learners) Run(ctx context.Context) error {
	return supervise.Every(ctx, learnersEvery, l.check, func(why string) { l.Logger.Warn("cannot promote or remove an etcd learner", "err", why) })
}

// check does one step for a learner, if there is one and this master's member leads.
func (l *Learners) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	if !l.Etcd.HasLearner() || !l.Etcd.IsLeader(ctx) {
		l.forget()
		return nil
	}
	ms, err := l.Admin.Members(ctx)
	if err != nil {
		return err
	}
	s, do := l.next(ms, l.answering(ctx, ms), time.Now())
	if !do {
		return nil
	}
	_, err = l.Admin.Do(ctx, s)
	if _, ok := errors.AsType[*etcdadmin.RefusedError](err); ok || errors.Is(err, context.DeadlineExceeded) {
		return nil // the next check will see what has changed
	}
	return err
}

// answering returns the learners that answer in any way. One that fetches a snapshot may not serve
// clients for a long time, but its process still accepts connections from its peers.
func (l *Learners) answering(ctx context.Context, ms []etcdadmin.MemberStatus) map[string]bool {
	responding := map[string]bool{}
	for _, m := range ms {
		if m.Role == etcdadmin.Learner && m.IDText != "" {
			responding[m.IDText] = m.Reachable || slices.ContainsFunc(m.PeerURLs, func(u string) bool { return answersPeers(ctx, u, l.Etcd.TLS) })
		}
	}
	return responding
}

// answersPeers reports whether a process answers a TLS handshake at a peer URL, with any
// certificate.
func answersPeers(ctx context.Context, peerURL string, conf *tls.Config) bool {
	u, err := url.Parse(peerURL)
	if err != nil {
		return false
	}
	conf = conf.Clone()
	conf.InsecureSkipVerify = true //nolint:gosec // nothing is sent, and nothing is believed but that somebody is there
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	c, err := (&tls.Dialer{Config: conf}).DialContext(ctx, "tcp", u.Host)
	if err != nil {
		return false
	}
	_ = c.Close()
	return true
}

// learnerRules decides about learners. It only remembers what this leader has seen: a new leader
// starts counting again.
type learnerRules struct {
	since map[string]time.Time // since when each silent learner has been silent
}

func (n *learnerRules) forget() { n.since = nil }

// next returns the step that is due now; false: none is. heard are the learners that answer, even
// if only to their peers.
func (n *learnerRules) next(ms []etcdadmin.MemberStatus, responding map[string]bool, now time.Time) (etcdadmin.Step, bool) {
	waiting := map[string]time.Time{}
	defer func() { n.since = waiting }()
	for _, m := range ms {
		if m.Role != etcdadmin.Learner || m.IDText == "" || m.Unlisted {
			continue
		}
		s := etcdadmin.Step{Peer: etcddata.Peer{Name: m.Name}, ID: m.IDText}
		if len(m.PeerURLs) > 0 {
			s.Peer.URL = m.PeerURLs[0]
		}
		if !responding[m.IDText] {
			first, known := n.since[m.IDText]
			if !known {
				first = now
			}
			waiting[m.IDText] = first
			if now.Sub(first) < learnerDeadline {
				continue
			}
			s.Kind, s.Why = etcdadmin.Remove, fmt.Sprintf("it was added and has not started for %v", learnerDeadline)
			if m.Name != "" {
				s.Why = fmt.Sprintf("it has not answered for %v, and keeps others from joining", learnerDeadline)
			}
			return s, true
		}
		s.Kind, s.Why = etcdadmin.Promote, "it has caught up"
		if etcdadmin.Guard(ms, s) == nil {
			return s, true
		}
	}
	return etcdadmin.Step{}, false
}
