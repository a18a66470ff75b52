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
	"strconv"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/internal/base/majority"
)

// Move tells the cluster a member's new address. The member keeps its ID, its data and its
// vote.
const Move StepKind = "move"

// GuardMove returns nil if the others may use peerURL for the member with the given ID, or else
// a *RefusedError. They may not if there is no quorum, or if another member is at that address.
// They also may not if the member answers from another machine, because then the one at peerURL
// is a copy of its disk.
func GuardMove(members []MemberStatus, id, peerURL string) error {
	s := Step{Kind: Move, Peer: Peer{URL: peerURL}, ID: id, Why: "its master has another address"}
	refused := func(safe, format string, args ...any) error {
		return &RefusedError{Step: s, Why: fmt.Sprintf(format, args...), Safe: safe}
	}
	i := slices.IndexFunc(members, func(m MemberStatus) bool { return m.IDText == id && id != "" })
	if i < 0 {
		return refused("hactl etcd member list shows the members", "there is no such member")
	}
	s.Peer.Name = members[i].Name
	if j := slices.IndexFunc(members, func(m MemberStatus) bool { return m.IDText != id && slices.Contains(m.PeerURLs, peerURL) }); j >= 0 {
		return refused("hactl bootstrap on "+nameOf(members[j])+" first, if that one has moved, too",
			"the cluster looks for %s there", nameOf(members[j]))
	}
	if m := members[i]; m.Reachable && hostname(m.Endpoint) != hostname(peerURL) {
		return refused("give the copy a name and an address of its own: hactl reset, then hactl join, on that machine",
			"%s answers at %s, so what is at the new address is a copy of its disk", m.Name, hostname(m.Endpoint))
	}
	if voters, healthy := count(nodes(members)); healthy < majority.Of(voters) {
		return refused("bring members back until a quorum is there",
			"only %d of %d voters are healthy; a membership change needs %d", healthy, voters, majority.Of(voters))
	}
	return nil
}

// hostname returns the host of a URL.
func hostname(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return text
	}
	return u.Hostname()
}

// Move makes peerURL the only peer URL of the member with the given ID. It does nothing if that
// is already so. It tries only once. If the move must wait, it returns a *RefusedError that
// says why.
func (a *Admin) Move(ctx context.Context, id, peerURL string) error {
	m, err := a.Member(ctx, id)
	if err == nil && slices.Equal(m.PeerURLs, []string{peerURL}) {
		return nil
	}
	ms, err := a.Members(ctx)
	if err != nil {
		return err
	}
	if err := GuardMove(ms, id, peerURL); err != nil {
		return err
	}
	lead, err := leader(ms)
	if err != nil {
		return fmt.Errorf("move %s: %w", id, err)
	}
	number, err := strconv.ParseUint(id, 16, 64)
	if err != nil {
		return fmt.Errorf("move %s: %w", id, err)
	}
	a.cfg.Logger.Info("change of the membership", "step", string(Move), "member", id, "to", peerURL)
	err = a.call(ctx, lead, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := etcdserverpb.NewClusterClient(conn).MemberUpdate(ctx, &etcdserverpb.MemberUpdateRequest{ID: number, PeerURLs: []string{peerURL}})
		return err
	})
	if err != nil {
		return fmt.Errorf("move %s to %s: %w", id, peerURL, plainError(err))
	}
	return nil
}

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
	told, err := m.cfg.askAddresses(ctx, cluster, id, at.others)
	if err != nil {
		return fmt.Errorf("etcd member %s: %w", m.cfg.Name, err)
	}
	var there []string // the client URLs that the other one would have
	for _, u := range append(told, at.own...) {
		url, err := withHost(m.cfg.ClientURL, hostname(u))
		if err == nil && url != m.cfg.ClientURL && !slices.Contains(there, url) {
			there = append(there, url)
		}
	}
	if len(there) == 0 {
		return nil
	}
	tlsConfig, err := m.cfg.ServerTLS.info().ClientConfig()
	if err != nil {
		return fmt.Errorf("etcd member %s: %w", m.cfg.Name, err)
	}
	for _, a := range observeAll(ctx, there, tlsConfig, ObserveTimeout, nil) {
		if a.err == nil && a.st.GetHeader().GetMemberId() == id {
			return refuse(ErrOtherMember, "%s runs at %s: one of the two machines has a copy of the other's disk", m.cfg.Name, hostname(a.endpoint)).
				WithHint("to make this machine another master: hactl reset, then hactl join; nothing happens to the one at %s", hostname(a.endpoint))
		}
	}
	return nil
}

// watchForTwin repeats checkForTwin, because the others may not have answered yet when the
// member started. It returns why the member must stop, or nil when ctx ends. state returns
// whether the member has a leader, and the members' peer URLs according to its data. If it has
// a leader, and its own address is the one that the cluster uses, it is the real member.
func (m *Member) watchForTwin(ctx context.Context, cluster, id uint64, state func() (led bool, at addresses)) error {
	ticker := time.NewTicker(askEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		led, at := state()
		if led && slices.Contains(at.own, m.cfg.PeerURL) {
			continue
		}
		if err := m.checkForTwin(ctx, cluster, id, at); err != nil && ctx.Err() == nil {
			return err
		}
	}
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
func (c Config) askAddresses(ctx context.Context, cluster, id uint64, others []string) ([]string, error) {
	tlsConfig, err := c.PeerTLS.info().ClientConfig()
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
	if resp.Header.Get("X-Etcd-Cluster-ID") != idString(cluster) || json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&list) != nil {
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
