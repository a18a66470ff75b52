package apply

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/kube/joining"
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

// workerToken is the one that all workers of a run share.
type workerToken struct {
	mu   sync.Mutex
	text string
	made time.Time
	ids  []string
}

func (w *workerToken) get(ctx context.Context, lead machine) (string, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.made) < tokenTime/2 {
		return w.text, nil
	}
	out, err := lead.quiet().hactl(ctx, "", "token", "create", "--worker", "--yes", "--ttl", tokenTime.String())
	if err != nil {
		return "", err
	}
	ticket, err := joining.ParseTicket(string(out))
	if err != nil {
		return "", err
	}
	id, _, _ := strings.Cut(ticket.Token, ".")
	w.text, w.made, w.ids = ticket.String(), time.Now(), append(w.ids, id)
	return w.text, nil
}

// revoke may fail: the tokens expire.
func (w *workerToken) revoke(ctx context.Context, lead machine) {
	if len(w.ids) > 0 {
		_ = lead.quiet().do(ctx, append([]string{"token", "revoke", "--yes"}, w.ids...)...)
	}
}
