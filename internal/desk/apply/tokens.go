package apply

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/pki"
)

// tokenTime outlasts a join.
const tokenTime = time.Hour

// admit prepares the cluster for the masters that a stage adds.
func (r *run) admit(ctx context.Context, s plan.Stage) error {
	r.masterToken = sync.OnceValues(func() ([]byte, error) { return r.newMasterToken(ctx) })
	return each(r.Parallel, s.Share, func(name string) error {
		return fault(name, r.machines[name].putConfig(ctx, layout.Layout{}.ConfigFile(), s.Tasks[0].Config))
	})
}

// newMasterToken returns the token with which masters meet.
func (r *run) newMasterToken(ctx context.Context) ([]byte, error) {
	if r.input.Lead() == "" {
		return []byte(pki.NewToken(time.Now().Add(24*time.Hour)) + "\n"), nil
	}
	read := func() ([]byte, error) { return r.lead().output(ctx, "cat", r.Cluster.Token.File) }
	if token, err := read(); err == nil && pki.TokenValid(strings.TrimSpace(string(token)), time.Now().Add(tokenTime)) == nil {
		return token, nil
	}
	if err := r.lead().quiet().do(ctx, "token", "rotate", "--yes", "--ttl", (2 * tokenTime).String()); err != nil {
		return nil, err
	}
	return read()
}
