package etcdcluster

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// addresses are the peer URLs of the cluster's members, according to one member's data.
type addresses struct{ own, others []string }

// addressesTimeout is how long another member may take to return the members' peer URLs.
const addressesTimeout = time.Second

// checkForTwin returns a refusal if the member with the given ID also runs elsewhere, from a
// copy of this machine's disk or as its original: two processes with the same ID would destroy
// the consistency of the cluster's log. It looks for the other one at the addresses in this
// member's data, and at those that the other members have for it. If nobody answers there, the
// member may run.
func (m *Member) checkForTwin(ctx context.Context, cluster, id uint64, at addresses) error {
	told, err := askAddresses(ctx, m.cfg, cluster, id, at.others)
	if err != nil {
		return fmt.Errorf("etcd member %s: %w", m.cfg.Name, err)
	}
	var there []string // the client URLs that the other one would have
	for _, u := range append(told, at.own...) {
		url, err := withHost(m.cfg.ClientURL, wire.Hostname(u))
		if err == nil && url != m.cfg.ClientURL && !slices.Contains(there, url) {
			there = append(there, url)
		}
	}
	if len(there) == 0 {
		return nil
	}
	tlsConfig, err := m.cfg.ServerTLS.Info().ClientConfig()
	if err != nil {
		return fmt.Errorf("etcd member %s: %w", m.cfg.Name, err)
	}
	if endpoint, ok := etcdadmin.Locate(ctx, there, tlsConfig, id); ok {
		host := wire.Hostname(endpoint)
		return refuse(etcddata.ErrOtherMember, "%s runs at %s: one of the two machines has a copy of the other's disk", m.cfg.Name, host).
			WithHint("to make this machine another master: hactl reset, then hactl join; nothing happens to the one at %s", host)
	}
	return nil
}

// watchForTwin repeats checkForTwin, because the others may not have answered yet when the
// member started. It returns why the member must stop, or nil when ctx ends. state returns
// whether the member has a leader, and the members' peer URLs according to its data. If it has
// a leader, and its own address is the one that the cluster uses, it is the real member.
func (m *Member) watchForTwin(ctx context.Context, cluster, id uint64, state func() (led bool, at addresses)) error {
	for range sleep.Ticks(ctx, askEvery) {
		led, at := state()
		if led && slices.Contains(at.own, m.cfg.PeerURL) {
			continue
		}
		if err := m.checkForTwin(ctx, cluster, id, at); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

// addressesOf returns the addresses in the server's list of members.
func addressesOf(s *etcdserver.EtcdServer) addresses {
	var at addresses
	for _, m := range s.Cluster().Members() {
		if m.ID == s.MemberID() {
			at.own = m.PeerURLs
		} else {
			at.others = append(at.others, m.PeerURLs...)
		}
	}
	return at
}

// askAddresses asks the members at the given peer URLs, all at the same time, for the peer URLs of
// the member with this ID. They answer even without a quorum.
func askAddresses(ctx context.Context, c etcdconf.Config, cluster, id uint64, others []string) ([]string, error) {
	tlsConfig, err := c.PeerTLS.Info().ClientConfig()
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{TLSClientConfig: tlsConfig}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: transport, Timeout: addressesTimeout}
	lists := make([][]string, len(others))
	var wg sync.WaitGroup
	for i, u := range others {
		wg.Go(func() { lists[i] = askMember(ctx, client, u, cluster, id) })
	}
	wg.Wait()
	return slices.Concat(lists...), nil
}

// askMember asks the member at peerURL for the peer URLs of the member with this ID. It returns
// nil if there is no answer, or no such member.
func askMember(ctx context.Context, client *http.Client, peerURL string, cluster, id uint64) []string {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, peerURL+"/members", nil)
	if err != nil {
		return nil
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil
	}
	defer resp.Body.Close()
	var list []membership.Member
	if resp.Header.Get("X-Etcd-Cluster-ID") != wire.ID(cluster) || json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&list) != nil {
		return nil
	}
	for _, m := range list {
		if uint64(m.ID) == id {
			return m.PeerURLs
		}
	}
	return nil
}

// withHost returns the URL with another host.
func withHost(text, host string) (string, error) {
	u, err := url.Parse(text)
	if err != nil {
		return "", err
	}
	u.Host = net.JoinHostPort(host, u.Port())
	return u.String(), nil
}
