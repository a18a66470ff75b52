package storage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/volumes"
)

const (
	ownerTime  = 3 * time.Second // for each owner, whose conversion webhook may hang
	ownersTime = passTime / 4
	// ownerBytes is the room for the owners' statuses in a node's Spec, which is half of what a Secret holds.
	ownerBytes = 512 << 10
)

// readOwners returns the statuses that go with the copies, by claim. After an error, it still returns the others.
func (w view) readOwners(ctx context.Context, api *apiclient.Client) (map[string]*volumes.OwnerStatus, error) {
	copied := map[string]bool{}
	for _, v := range w.volumes {
		copied[v.Claim()] = copied[v.Claim()] || w.protects(v)
	}
	if !w.Backup.On() || len(copied) < 2 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, ownersTime)
	defer cancel()
	owners, first := volumes.Owners(ctx, api)
	statuses := map[string]*volumes.OwnerStatus{}
	for _, o := range owners {
		if !slices.ContainsFunc(o.Claims, func(claim string) bool { return copied[claim] }) {
			continue
		}
		reading, cancel := context.WithTimeout(ctx, ownerTime)
		status, err := o.Status(reading, api)
		cancel()
		first = cmp.Or(first, err)
		for _, claim := range o.Claims {
			statuses[claim] = status
		}
	}
	return statuses, first
}

// addOwners gives each node the statuses for its volumes, as far as they fit.
func addOwners(specs map[string]volumes.Spec, statuses map[string]*volumes.OwnerStatus) (first error) {
	for node, spec := range specs {
		room := ownerBytes
		for _, e := range spec.Volumes {
			s := statuses[e.Claim]
			if s == nil || !e.Copy {
				continue
			}
			if s.Size() > room {
				first = cmp.Or(first, fmt.Errorf("the copies of %s lack the status of its claim's owner: such statuses exceed %d KiB on %s", e.Claim, ownerBytes>>10, node))
				continue
			}
			room -= s.Size()
			if spec.Owners == nil {
				spec.Owners = map[string]*volumes.OwnerStatus{}
			}
			spec.Owners[e.Name] = s
		}
		specs[node] = spec
	}
	return first
}
