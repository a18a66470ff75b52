package keys

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/base/inject"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status/event"
)

// certificatesEvery is the pause between two checks of this master's certificates. They are valid
// for months, but a corrected clock or a lost file can require new ones at any time.
const certificatesEvery = time.Minute

// Certificates renews this master's certificates long before they expire. All processes pick up
// the new files.
type Certificates struct {
	issue  func() ([]pki.Change, error) // issues what is due
	show   func() ([]pki.Change, error) // also issues what clients see, once they trust the new CA
	every  time.Duration
	record func(event.Event)
	log    *slog.Logger
	issued prometheus.Counter

	checking sync.Mutex // one check at a time
	mu       sync.Mutex
	err      error // from the last check
}

// NewCertificates returns the Certificates of host, and registers their metrics.
func NewCertificates(host *master.Host, record func(event.Event), log *slog.Logger, registry prometheus.Registerer) *Certificates {
	c := &Certificates{
		issue: func() ([]pki.Change, error) {
			if host.AddressChanged() {
				return nil, nil // bootstrap issues them for the new address
			}
			return host.EnsureCertificates(false)
		},
		show:   host.ServeWithNewCA,
		every:  inject.Timer(certificatesEvery),
		record: record, log: log,
		issued: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "hactl_certificates_issued_total", Help: "Certificates, keys and kubeconfigs of this master that the agent wrote.",
		}),
	}
	registry.MustRegister(c.issued, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "hactl_certificates_failing", Help: "1 while certificates that are due cannot be issued.",
	}, func() float64 {
		return health.Bool(c.Check(context.Background()) != nil)
	}))
	return c
}

// Ensure issues what is due. Failures are left to the next check, and reported by Check: the
// existing certificates may be valid for weeks.
func (c *Certificates) Ensure() { c.issueWith(c.issue) }

func (c *Certificates) issueWith(issue func() ([]pki.Change, error)) {
	c.checking.Lock()
	defer c.checking.Unlock()
	changes, err := issue()
	for _, ch := range changes {
		c.issued.Inc()
		c.log.Info("certificate issued", "file", ch.File, "reason", ch.Why)
		c.record(event.Event{
			Source: event.SourceCertificates, Unit: "certificates", Action: "issue", Reason: "due", Detail: ch.File + ": " + ch.Why, Result: "ok",
		})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if logged := err != nil && c.err != nil && c.err.Error() == err.Error(); err != nil && !logged {
		c.log.Error("certificates could not be renewed", "err", err)
	}
	c.err = err
}

// Run checks until ctx ends.
func (c *Certificates) Run(ctx context.Context) error {
	for range sleep.Ticks(ctx, c.every) {
		c.Ensure()
	}
	return nil
}

// Check returns an error while certificates that are due cannot be issued.
func (c *Certificates) Check(context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		return nil
	}
	text := "certificates that are due cannot be issued: " + c.err.Error()
	if hint := exitcode.HintOf(c.err); hint != "" {
		text += "; " + hint // whoever reads it cannot ask for more
	}
	return errors.New(text)
}

// RegisterCAExpiry exports when each CA expires, because nothing renews a CA automatically.
func RegisterCAExpiry(registry prometheus.Registerer, store *pki.Store) {
	desc := prometheus.NewDesc("hactl_ca_end_timestamp_seconds", "When a CA of the cluster expires.", []string{"ca"}, nil)
	registry.MustRegister(prometheus.CollectorFunc(func(out chan<- prometheus.Metric) {
		for ca, end := range store.CAExpiry() {
			out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(end.Unix()), ca)
		}
	}))
}
