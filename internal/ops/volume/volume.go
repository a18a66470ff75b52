// Package volume has the commands for the built-in volumes.
package volume

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/volumes"
)

// Info is a volume as `volume ls -o json` prints it: a contract, see docs/reference/json.md.
type Info struct {
	Claim   string    `json:"claim"`
	Name    string    `json:"name"`
	Node    string    `json:"node"`
	Deleted time.Time `json:"deleted,omitzero"`
	volumes.State

	volume *volumes.Volume
}

// List returns the volumes, sorted by their claims.
func List(ctx context.Context, api *apiclient.Client) ([]Info, error) {
	all, err := volumes.List(ctx, api)
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Unreachable, "%w", err).WithHint("hactl status")
	}
	reports, err := volumes.Reports(ctx, api)
	infos := []Info{}
	for _, v := range all {
		infos = append(infos, Info{v.Claim(), v.Name, v.Node(), v.Deleted(), reports[v.Node()].Volumes[v.Name], v})
	}
	slices.SortStableFunc(infos, func(a, b Info) int { return strings.Compare(a.Claim, b.Claim) })
	return infos, err
}

// Discard has the kept volumes of NAMESPACE or NAMESPACE/CLAIM deleted now, if confirm agrees.
func Discard(ctx context.Context, api *apiclient.Client, of string, confirm func([]Info) (bool, error)) error {
	all, err := List(ctx, api)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(v Info) bool { return !v.volume.Kept() || !strings.HasPrefix(v.Claim+"/", of+"/") })
	if len(all) == 0 {
		return exitcode.Errorf(exitcode.Refused, "no deleted volume of %s is kept", plain.Word(of)).WithHint("hactl volume ls")
	}
	if yes, err := confirm(all); err != nil || !yes {
		return err
	}
	for _, v := range all {
		if err := v.volume.Annotate(ctx, api, volumes.ProvisionedBy, volumes.Provisioner); err != nil {
			return exitcode.Errorf(exitcode.Failed, "%w", err).WithHint("the same command again")
		}
	}
	return nil
}
