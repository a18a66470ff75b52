package etcdlock

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/hactl/hactl/internal/base/localnet"
)

// Members returns the peer URLs of etcd's members by their IDs in hex, as etcd writes them. The
// read is linearizable, so it fails if the cluster has no quorum.
func (c *Client) Members(ctx context.Context) (map[string][]string, error) {
	resp, err := ask(ctx, c, noRetry, func(ctx context.Context, ep *endpoint) (*etcdserverpb.MemberListResponse, error) {
		return etcdserverpb.NewClusterClient(ep.conn).MemberList(ctx, &etcdserverpb.MemberListRequest{Linearizable: true})
	})
	if err != nil {
		return nil, fmt.Errorf("etcd: list the members: %w", err)
	}
	peers := map[string][]string{}
	for _, m := range resp.GetMembers() {
		peers[strconv.FormatUint(m.GetID(), 16)] = m.GetPeerURLs()
	}
	return peers, nil
}

// IsLocal reports whether a is an address of this machine. If the machine's addresses cannot be
// listed, every address counts as local.
func IsLocal(a netip.Addr) bool {
	if a.IsLoopback() {
		return true
	}
	own, err := localnet.Addresses()
	return err != nil || slices.Contains(own, a.Unmap())
}

// RemotePeer returns the first of a member's peer addresses that accepts a connection, or "" if one
// of them is local. If it returns an address, the member runs on another machine. So if this
// machine's record names that member, its disk is a copy. A member whose machine was given a new
// address does not answer at the old one.
func RemotePeer(ctx context.Context, peerURLs []string, local func(netip.Addr) bool) string {
	var at []string
	for _, text := range peerURLs {
		u, err := url.Parse(text)
		if err != nil {
			continue
		}
		if ip, err := netip.ParseAddr(u.Hostname()); err == nil && local(ip) {
			return ""
		}
		at = append(at, u.Host)
	}
	d := net.Dialer{Timeout: time.Second}
	for _, host := range at {
		if c, err := d.DialContext(ctx, "tcp", host); err == nil {
			_ = c.Close()
			return host
		}
	}
	return ""
}

// Absence distinguishes a member that was removed from one that is being replaced, and is
// missing only for a moment.
type Absence struct {
	After time.Duration // how long the member must be missing; 0: one answer is enough
	since time.Time
}

// Confirmed is called after each request for the members, with whether the member was listed. It
// reports whether the member has been missing for as long as After.
func (a *Absence) Confirmed(listed bool, now time.Time) bool {
	switch {
	case listed:
		a.since = time.Time{}
	case a.since.IsZero():
		a.since = now
	}
	return !listed && now.Sub(a.since) >= a.After
}
