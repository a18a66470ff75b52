package control

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/ops/upgrade"
)

// Report is `hactl upgrade status -o json`: a contract, see docs/upgrade.md.
type Report struct {
	Cluster string          `json:"cluster"`
	Upgrade *upgrade.Record `json:"upgrade"` // null: there was none
	Next    *upgrade.Next   `json:"next"`
}

// Status returns how far the last upgrade has got.
func Status(ctx context.Context, o Options) (Report, error) {
	s, err := connect(o)
	if err != nil {
		return Report{}, err
	}
	defer s.store.Close()
	report := Report{Cluster: s.cluster.Name}
	r, err := s.current(ctx)
	if err == nil && r.Format != 0 {
		next := upgrade.Decide(r, time.Now())
		report.Upgrade, report.Next = &r, &next
	}
	return report, err
}

// Stopped reports whether the upgrade was paused or has failed, and waits for a user.
func (report Report) Stopped() bool {
	if report.Upgrade == nil {
		return false
	}
	_, err := outcome(*report.Upgrade)
	return err != nil
}

// Table writes the report for people.
func (report Report) Table(w io.Writer) error {
	r := report.Upgrade
	if r == nil {
		fmt.Fprintf(w, "%s: there was no upgrade\n", plain.Text(report.Cluster))
		return nil
	}
	what := "upgrade"
	if r.WayBack {
		what = "rollback"
	}
	fmt.Fprintf(w, "%s: %s from %s %s to %s, started %s by %s\n", plain.Text(report.Cluster), what, r.Of(), plain.Text(r.From), plain.Text(r.To),
		r.Began.UTC().Format("2006-01-02 15:04 UTC"), plain.Text(r.By))
	fmt.Fprintln(w, plain.Text(sayNext(*r, time.Now())))
	fmt.Fprintln(w)
	rows := plain.Rows{{"MASTER", "BINARIES", "KUBE-APISERVER", "CONTROLLERS"}}
	if r.Program == upgrade.ProgramHactl {
		rows = plain.Rows{{"MASTER", "BINARIES", "HACTL"}}
	}
	for _, m := range r.Masters {
		if r.Program == upgrade.ProgramHactl {
			rows.Add(m.Name, m.Ready, m.Hactl)
			continue
		}
		rows.Add(m.Name, m.Ready, m.APIServer, m.Controllers)
	}
	return plain.Table(w, rows)
}
