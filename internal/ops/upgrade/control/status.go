package control

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/upgrade"
)

// Report is `hactl upgrade status -o json`: a contract, see docs/reference/json.md.
type Report struct {
	Cluster string          `json:"cluster"`
	Upgrade *upgrade.Record `json:"upgrade"` // null: there was none
	Next    *upgrade.Next   `json:"next"`
	// EmulatedVersion is set from the beginning of an upgrade's first step to the end of its second. No kubelet
	// may have a later minor release.
	EmulatedVersion string `json:"emulatedVersion,omitempty"`
	AwaitsFinalize  bool   `json:"awaitsFinalize"` // Finalize is the next command
}

// Status returns how far the last upgrade has got.
func Status(ctx context.Context, o Options) (Report, error) {
	s, err := connect(o)
	if err != nil {
		return Report{}, err
	}
	defer s.store.Close()
	r, err := s.current(ctx)
	if err != nil {
		return Report{}, err
	}
	return reportOf(s.cluster, r), nil
}

// reportOf takes the emulation from this master unless it is changing: an upgrade of hactl or a restore
// may have replaced the record.
func reportOf(c *config.Cluster, r upgrade.Record) Report {
	report := Report{Cluster: c.Name, EmulatedVersion: c.Kubernetes.Emulated()}
	if r.UnderWay() && r.Emulates != "" {
		report.EmulatedVersion = r.Emulates
	}
	firstStepDone := r.Kind() == upgrade.KindFinalization || !r.UnderWay()
	report.AwaitsFinalize = report.EmulatedVersion != "" && firstStepDone
	if r.Kind() != upgrade.KindNone {
		next := upgrade.Decide(r, time.Now())
		report.Upgrade, report.Next = &r, &next
	}
	return report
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
	if report.AwaitsFinalize {
		fmt.Fprintf(w, "%s emulates Kubernetes %s until hactl upgrade finalize\n", plain.Text(report.Cluster), plain.Text(report.EmulatedVersion))
	}
	r := report.Upgrade
	if r == nil {
		fmt.Fprintf(w, "%s: there was no upgrade\n", plain.Text(report.Cluster))
		return nil
	}
	fmt.Fprintf(w, "%s: %s from %s %s to %s, started %s by %s\n", plain.Text(report.Cluster), r.Kind().Noun(), r.Of(), plain.Text(r.From), plain.Text(r.To),
		r.Began.UTC().Format("2006-01-02 15:04 UTC"), plain.Text(r.By))
	fmt.Fprintln(w, plain.Text(describeNext(*r, time.Now())))
	fmt.Fprintln(w)
	rows := plain.Rows{{"MASTER", "BINARIES", "KUBE-APISERVER", "CONTROLLERS"}}
	if r.Kind().OfHactl() {
		rows = plain.Rows{{"MASTER", "BINARIES", "HACTL"}}
	}
	for _, m := range r.Masters {
		if r.Kind().OfHactl() {
			rows.Add(m.Name, m.Ready, m.Hactl)
			continue
		}
		rows.Add(m.Name, m.Ready, m.APIServer, m.Controllers)
	}
	return plain.Table(w, rows)
}
