package dashboard

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/status"
)

const (
	// nodesFresh is how long a list of the nodes is used. Kubernetes itself takes 50 s to miss one.
	nodesFresh = 10 * time.Second
	// nodeRows is how many nodes the page names.
	nodeRows = 12
)

// nodeList is the latest list of the nodes.
type nodeList struct {
	all   []status.KubeNode
	asked time.Time
	why   string // why the last question had no answer, so that all is older
}

// renewed returns the list as ask has it now, unless it is fresh.
func (l nodeList) renewed(ctx context.Context, r *status.Report, ask func(context.Context, *status.Report) ([]status.KubeNode, error)) nodeList {
	if fresh := l.why == "" && time.Since(l.asked) < nodesFresh; ask == nil || fresh {
		return l
	}
	all, err := ask(ctx, r)
	if err != nil {
		return nodeList{all: l.all, why: err.Error()}
	}
	return nodeList{all: all, asked: time.Now()}
}

// nodesView is the section on the nodes.
type nodesView struct {
	Ready, All int
	Rows       []status.KubeNode // the worst first
	More       int               // how many have no row
	Why        string            // why they are not known now
}

// view returns nil for a cluster without nodes. A node that is silent for f, which may be nil, is not ready,
// although Kubernetes still says so.
func (l nodeList) view(f *status.Failover) *nodesView {
	if len(l.all) == 0 && l.why == "" {
		return nil
	}
	rows := slices.Clone(l.all)
	if f != nil {
		for _, silent := range f.Silent {
			if i := slices.IndexFunc(rows, func(n status.KubeNode) bool { return n.Name == silent.Name }); i >= 0 {
				rows[i].State = status.DescribeStage(silent.Stage)
			}
		}
	}
	slices.SortFunc(rows, func(a, b status.KubeNode) int {
		return cmp.Or(severity(b.Tone())-severity(a.Tone()), cmp.Compare(a.Name, b.Name))
	})
	v := &nodesView{All: len(rows), Rows: rows[:min(len(rows), nodeRows)], More: max(0, len(rows)-nodeRows), Why: l.why}
	for _, n := range rows {
		if n.Tone() != status.ToneBad {
			v.Ready++
		}
	}
	return v
}
