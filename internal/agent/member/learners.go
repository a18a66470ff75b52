package member

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/pki"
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

// learners looks after new members: the master whose member leads promotes learners that have
// caught up, and removes those that never started or died, so that a machine that dies while
// joining leaves nothing behind.
type learners struct {
	self   *clientv3.Client // connected to this master's member
	exist  func() bool      // reports whether that knows of a learner
	admin  *etcdadmin.Admin
	tls    *tls.Config
	logger *slog.Logger
	learnerRules
}

func newLearners(c *config.Cluster, l layout.Layout, etcd *etcdAccess, logger *slog.Logger) (*learners, error) {
	files := etcdconf.ClientFiles(l)
	tlsConfig, err := pki.ClientTLS(pki.Files{Cert: files.Cert, Key: files.Key, CA: files.CA})
	if err != nil {
		return nil, err
	}
	admin := etcdadmin.New(etcdadmin.Config{Endpoints: c.EtcdClientURLs(), TLS: tlsConfig, Logger: logger})
	return &learners{self: etcd.members[etcd.own], exist: etcd.learner.Load, admin: admin, tls: tlsConfig, logger: logger}, nil
}

// Run checks until ctx ends.
func (l *learners) Run(ctx context.Context) error {
	last := ""
	for {
		err := l.check(ctx)
		if text := fmt.Sprint(err); err != nil && text != last && ctx.Err() == nil {
			l.logger.Warn("cannot look after new etcd members", "err", err)
			last = text
		} else if err == nil {
			last = ""
		}
		select {
		case <-ctx.Done():
			return nil
		case <-beat.After(learnersEvery):
		}
	}
}

// check does one step for a learner, if there is one and this master's member leads.
func (l *learners) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	mine, err := l.isMine(ctx)
	if err != nil || !mine {
		l.forget()
		return nil //nolint:nilerr // a member that does not answer is not the leader
	}
	ms, err := l.admin.Members(ctx)
	if err != nil {
		return err
	}
	s, do := l.next(ms, l.answering(ctx, ms), time.Now())
	if !do {
		return nil
	}
	_, err = l.admin.Do(ctx, s)
	var refused *etcdadmin.RefusedError
	if errors.As(err, &refused) || errors.Is(err, context.DeadlineExceeded) {
		return nil // the next check will see what has changed
	}
	return err
}

// isMine reports whether there is a learner, and this master has to look after it because its
// member leads.
func (l *learners) isMine(ctx context.Context) (bool, error) {
	if !l.exist() {
		return false, nil
	}
	return l.leads(ctx)
}

// leads reports whether this master's member leads.
func (l *learners) leads(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	st, err := statusOf(ctx, l.self)
	if err != nil {
		return false, err
	}
	return st.Header != nil && st.Leader == st.Header.MemberId, nil
}

// answering returns the learners that answer in any way. One that fetches a snapshot may not serve
// clients for a long time, but its process still accepts connections from its peers.
func (l *learners) answering(ctx context.Context, ms []etcdadmin.MemberStatus) map[string]bool {
	heard := map[string]bool{}
	for _, m := range ms {
		if m.Role == etcdadmin.Learner && m.IDText != "" {
			heard[m.IDText] = m.Reachable || slices.ContainsFunc(m.PeerURLs, func(u string) bool { return answersPeers(ctx, u, l.tls) })
		}
	}
	return heard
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
func (n *learnerRules) next(ms []etcdadmin.MemberStatus, heard map[string]bool, now time.Time) (etcdadmin.Step, bool) {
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
		if !heard[m.IDText] {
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
