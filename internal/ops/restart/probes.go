package restart

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
)

const (
	// othersTimeout is how long the other masters may take to show that they work.
	othersTimeout = time.Second
	// firstProbeTimeout is enough for healthy ones. The first look ends then, because our own member may hang.
	firstProbeTimeout = 200 * time.Millisecond
)

// Probes are how an agent sees the cluster, without a status report.
type Probes struct {
	Endpoints []string // etcd's client URL of each master
	Names     []string // of each master
	Own       int      // the index of this master's
	TLS       *tls.Config

	Quorum         health.Check // succeeds if a linearizable read works
	OtherAPIServer health.Check // succeeds if another master's API server is ready
	Lone           func() bool  // reports whether our member is the only voter
	// Maintenance returns the name of the master that is in maintenance, if any. It may be nil.
	Maintenance func() string
}

// May looks at the cluster for up to a second, and applies the function May.
func (p *Probes) May(ctx context.Context, part Part, urgency Urgency) error {
	limited, cancel := context.WithTimeout(ctx, othersTimeout)
	defer cancel()
	return p.may(limited, part, urgency)
}

// may assumes what makes a refusal more likely where it does not look: that there is a quorum, and
// that our API server is ready.
func (p *Probes) may(ctx context.Context, part Part, urgency Urgency) error {
	v := View{Quorum: true}
	if p.Maintenance != nil {
		v.Maintenance = p.Maintenance()
	}
	var unready error
	if part.includes(APIServer) && urgency != Hung {
		unready = p.OtherAPIServer(ctx)
		v.APIServers = []Instance{{Own: true, Up: true}, {Up: unready == nil, NoMember: p.Lone()}}
	}
	if part.includes(Etcd) {
		read := make(chan error, 1)
		if urgency == Hung {
			go func() { read <- p.Quorum(ctx) }() // concurrently, since either may take all the time
		} else {
			read <- nil
		}
		soon, cancel := context.WithTimeout(ctx, firstProbeTimeout)
		defer cancel()
		v.Members = p.members(soon)
		if May(v, Etcd, urgency) != nil {
			v.Members = p.members(ctx)
			v.Quorum = <-read == nil
		}
	}
	err := May(v, part, urgency)
	if err != nil && unready != nil {
		return fmt.Errorf("%w: %w", err, unready)
	}
	return err
}

func (p *Probes) members(ctx context.Context) []Instance {
	all := etcdadmin.Observe(ctx, p.Endpoints, p.TLS)
	for i := range all { // a member may not have said its name in time
		if at := slices.Index(p.Endpoints, all[i].Endpoint); at >= 0 && at < len(p.Names) {
			all[i].Name = p.Names[at]
		}
	}
	return Members(all, func(m etcdadmin.MemberStatus) bool { return m.Endpoint == p.Endpoints[p.Own] })
}
