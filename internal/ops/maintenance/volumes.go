package maintenance

import (
	"context"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/kube/drain"
)

// warnOfVolumes names the claims whose pods no other node can take. They are no obstacle: no data is lost,
// and such a machine could otherwise never be patched.
func (s *session) warnOfVolumes(ctx context.Context, f facts) {
	if f.node == nil {
		return
	}
	volumes, err := drain.Volumes(ctx, s.api)
	if err != nil {
		s.Say("warning: cannot tell whether %s has local volumes: %s", s.Machine, plain.Text(err.Error()))
	}
	if claims := drain.ClaimsOn(volumes, s.Machine); len(claims) > 0 {
		s.Say("warning: the volumes of %s are on %s and cannot move: their pods are down until it is back in service", plain.Text(summarize(claims)), s.Machine)
	}
}
