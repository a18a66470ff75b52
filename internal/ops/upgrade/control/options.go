package control

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/upgrade"
)

// Options is what the functions of this package need. Each ignores the fields that it has no use for.
type Options struct {
	Layout layout.Layout
	Name   string // of this master; empty: determined from its addresses
	// Offline means that this machine's systemd does not run the master in Layout, so an upgrade can
	// only be planned.
	Offline bool

	// From is the directory or archive with Kubernetes' new binaries; empty: the newest on this machine.
	From string
	// Hactl upgrades hactl itself to the binary at Executable, and then Kubernetes only if From is set.
	Hactl      bool
	Executable string   // the path of this binary; podmaster is in the same directory
	Package    string   // the .deb or .rpm from which it was installed; empty: the others only get the binaries
	Ignore     []string // checks whose errors count as warnings
	// TwoSteps makes a new minor release emulate the old one until Finalize. It is not the default, because
	// scripts upgrade the kubelets right after Apply.
	TwoSteps bool

	Canary, Between time.Duration  // see upgrade.Record
	Window          upgrade.Window // when a master may begin; empty: at any time
	Follow          time.Duration  // how long to show the progress; 0: to the end
	// Given says which of these the user has set. Only those replace the values of an upgrade that is continued.
	Given struct{ Canary, Between, Window bool }

	DryRun   bool
	By       string        // the user, for the record
	Confirm  steps.Confirm // called before an upgrade or a rollback begins
	Progress io.Writer
}

// session is a connection to the cluster's record.
type session struct {
	Options
	cluster *config.Cluster
	store   upgrade.Store
	// kubernetesNext means that the command begins an upgrade of Kubernetes after the record that it follows.
	kubernetesNext bool
}

// connect returns a session, whose store the caller closes.
func connect(o Options) (*session, error) {
	cluster, store, err := upgrade.Connect(o.Layout)
	return &session{Options: o, cluster: cluster, store: store}, err
}

// current returns the record, or the zero value if there is none.
func (s *session) current(ctx context.Context) (upgrade.Record, error) {
	r, err := s.store.Read(ctx)
	if errors.Is(err, upgrade.ErrNone) {
		return upgrade.Record{}, nil
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return r, exitcode.Errorf(exitcode.Unreachable, "%w", err).WithHint("hactl status")
	}
	return r, err
}
