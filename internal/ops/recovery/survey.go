package recovery

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/ops/connect"
)

// askTimeout is how long one master may take to answer: it reads its log, which can have several
// hundred megabytes.
const askTimeout = 5 * time.Second

// connectTimeout is how long a host may take to accept a connection. Its kernel does that,
// however busy the programs are. A lost packet is sent again after a second.
const connectTimeout = 2 * time.Second

var errSilent = errors.New("the host does not answer")

// Survey asks all masters at the same time what data they have: their agents, and etcd if it
// serves. locals are the masters whose files are on this machine, which it reads directly.
func Survey(ctx context.Context, c *config.Cluster, l layout.Layout, locals map[string]layout.Layout) ([]Master, error) {
	conf, err := connect.EtcdTLS(l)
	if err != nil {
		return nil, err
	}
	ms := make([]Master, len(c.Masters))
	var wg sync.WaitGroup
	for i, m := range c.Masters {
		wg.Go(func() { ms[i] = ask(ctx, c, l, locals, conf, m) })
	}
	wg.Wait()
	for i := range ms {
		ms[i].Spare = c.HasSpares() && ms[i].State == etcddata.DataNone
	}
	return ms, nil
}

func ask(ctx context.Context, c *config.Cluster, l layout.Layout, locals map[string]layout.Layout, conf *tls.Config, m config.Master) Master {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	if _, here := locals[m.Name]; !here {
		go func() {
			if isSilent(ctx, c.AgentAddress(m), strings.TrimPrefix(m.EtcdClientURL(), "https://")) {
				giveUp(errSilent)
			}
		}()
	}
	served := make(chan etcdadmin.MemberStatus, 1)
	limit := etcdadmin.ObserveTimeout
	if pressure.Overloaded() { // a slow member would count as stopped
		limit = askTimeout
	}
	go func() { served <- etcdadmin.ObserveWithin(ctx, []string{m.EtcdClientURL()}, conf, limit)[0] }()
	out := Master{Name: m.Name}
	if at, here := locals[m.Name]; here {
		out.Answers, out.DataStatus = true, etcddata.ReadDataStatus(at.State(), at.EtcdData())
	} else if h, err := api.DataStatusOf(ctx, c, l, m); err == nil {
		out.Answers, out.DataStatus = true, h
	} else {
		if asked, ok := errors.AsType[*url.Error](err); ok {
			err = asked.Err // the error need not name the master
		}
		if errors.Is(err, context.Canceled) {
			err = context.Cause(ctx)
		}
		out.Error = err.Error()
	}
	st := <-served
	if !st.Reachable {
		return out
	}
	out.Leader, out.Revision = st.LeaderID, st.Revision
	if !out.Answers { // its member does not say how its log ends
		out.Answers = true
		out.DataStatus = etcddata.DataStatus{State: etcddata.DataIntact, MemberID: st.IDText, ClusterID: st.ClusterID, Committed: st.Index}
	}
	if hasData(out) && slices.Contains(st.Alarms, etcdadmin.Corrupt) {
		out.State, out.Differs, out.Why = etcddata.DataDamaged, true, corruptAlarm
	}
	return out
}

// isSilent reports whether connections to all addresses of a host time out. If one is refused,
// the host is running.
func isSilent(ctx context.Context, addresses ...string) bool {
	timedOut := make(chan bool, len(addresses))
	for _, address := range addresses {
		go func() {
			conn, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, "tcp", address)
			if err == nil {
				_ = conn.Close()
			}
			var late net.Error
			timedOut <- errors.As(err, &late) && late.Timeout()
		}()
	}
	for range addresses {
		if !<-timedOut {
			return false
		}
	}
	return true
}
