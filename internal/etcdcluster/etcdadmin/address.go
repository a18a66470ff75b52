package etcdadmin

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// Move tells the cluster a member's new address. The member keeps its ID, its data and its
// vote.
const Move StepKind = "move"

// GuardMove returns nil if the others may use peerURL for the member with the given ID, or else
// a *RefusedError. They may not if there is no quorum, or if another member is at that address.
// They also may not if the member answers from another machine, because then the one at peerURL
// is a copy of its disk.
func GuardMove(members []MemberStatus, id, peerURL string) error {
	s := Step{Kind: Move, Peer: etcddata.Peer{URL: peerURL}, ID: id, Why: "its master has another address"}
	i := slices.IndexFunc(members, func(m MemberStatus) bool { return m.IDText == id && id != "" })
	if i < 0 {
		return s.refuse("hactl etcd member list shows the members", "there is no such member")
	}
	s.Peer.Name = members[i].Name
	if j := slices.IndexFunc(members, func(m MemberStatus) bool { return m.IDText != id && slices.Contains(m.PeerURLs, peerURL) }); j >= 0 {
		return s.refuse("hactl bootstrap on "+nameOf(members[j])+" first, if that one has moved, too",
			"the cluster looks for %s there", nameOf(members[j]))
	}
	if m := members[i]; m.Reachable && wire.Hostname(m.Endpoint) != wire.Hostname(peerURL) {
		return s.refuse("give the copy a name and an address of its own: hactl reset, then hactl join, on that machine",
			"%s responds at %s, so what is at the new address is a copy of its disk", m.Name, wire.Hostname(m.Endpoint))
	}
	if healthy, voters := Voters(onlyMembers(members)); healthy < majority.Of(voters) {
		return s.refuse("bring members back until a quorum is there",
			"only %d of %d voters are healthy; a membership change needs %d", healthy, voters, majority.Of(voters))
	}
	return nil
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
