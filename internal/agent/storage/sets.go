package storage

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/volumes"
	"github.com/hactl/hactl/internal/volumes/barrier"
)

// minUploadTime is how long the copies of a set may take to arrive after the first one, unless half a period is longer.
const minUploadTime = 2 * time.Minute

const extraRounds = 5

// byNamespace returns the volumes that are to be copied.
func (w view) byNamespace() map[string][]*volumes.Volume {
	all := map[string][]*volumes.Volume{}
	for _, v := range w.volumes {
		if w.protects(v) && v.Spec.Local != nil {
			all[v.Spec.ClaimRef.Namespace] = append(all[v.Spec.ClaimRef.Namespace], v)
		}
	}
	return all
}

// rounds returns the current round of each namespace whose volumes are on several nodes. Another begins each period, at
// a time that depends on the namespace. New volumes cause up to extraRounds more.
func (w view) rounds() map[string]barrier.Round {
	rounds, every := map[string]barrier.Round{}, w.Backup.WithDefaults().Every
	for namespace, all := range w.byNamespace() {
		nodes, newest := map[string]bool{}, int64(0)
		for _, v := range all {
			nodes[v.Node()] = true
			if created := v.CreationTimestamp.Time; created.Before(w.now.Truncate(every / extraRounds)) {
				newest = max(newest, created.Unix())
			}
		}
		if len(nodes) > 1 {
			stagger := time.Duration(crc32.ChecksumIEEE([]byte(namespace))) * time.Second % every
			number := w.now.Add(stagger).UnixNano() / int64(every)
			rounds[namespace] = barrier.Round{ID: fmt.Sprint(number, "-", newest), Number: number, Nodes: slices.Sorted(maps.Keys(nodes))}
		}
	}
	return rounds
}

// keepBoards gives each round its board, and removes the others.
func keepBoards(ctx context.Context, api *apiclient.Client, rounds map[string]barrier.Round) error {
	have, err := volumes.Boards(ctx, api)
	if err != nil {
		return err
	}
	for namespace, r := range rounds {
		if !slices.Equal(have[namespace], r.Nodes) {
			err = errors.Join(err, volumes.Board{API: api, Namespace: namespace}.OpenTo(ctx, r.Nodes))
		}
	}
	for namespace := range have {
		if _, wanted := rounds[namespace]; !wanted {
			err = errors.Join(err, volumes.Board{API: api, Namespace: namespace}.Remove(ctx))
		}
	}
	return err
}

// apart returns a problem for each namespace whose latest copies are no set. It names the volume with the oldest.
func (w view) apart() (problems []status.VolumeProblem) {
	namespaces := w.byNamespace()
	for _, namespace := range slices.Sorted(maps.Keys(namespaces)) {
		all := slices.DeleteFunc(namespaces[namespace], func(v *volumes.Volume) bool { return w.state(v).Copied.IsZero() })
		if len(all) < 2 {
			continue
		}
		slices.SortStableFunc(all, func(a, b *volumes.Volume) int { return w.state(a).Copied.Compare(w.state(b).Copied) })
		oldest, newest := all[0], w.state(all[len(all)-1])
		uploading := w.now.Sub(newest.Copied) < max(w.Backup.WithDefaults().Every/2, minUploadTime)
		strays := func(v *volumes.Volume) bool {
			s := w.state(v)
			if uploading && s.Set != "" && s.Set == newest.FormerSet {
				return false
			}
			return s.Set == "" || s.Set != newest.Set
		}
		if slices.ContainsFunc(all, strays) {
			why := fmt.Sprintf("they are up to %v apart", newest.Copied.Sub(w.state(oldest).Copied).Round(time.Second))
			problems = append(problems, status.VolumeProblem{Code: status.CodeVolumeCopiesApart, Claim: oldest.Claim(), Node: oldest.Node(), Why: why})
		}
	}
	return problems
}
