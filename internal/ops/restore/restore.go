package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/backups"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
)

// Options say what is restored, and on which machine.
type Options struct {
	// Machine describes the master as for a bootstrap. File is the configuration to use; empty: the
	// installed one, or else the backup's. With Offline only its files are written.
	Machine converge.Config
	// Without names masters that are not available when the cluster is created.
	Without []string
	From    From
	// Source replaces From if the caller has opened it already, and will close it.
	Source *Source

	Again   bool // restore even if this backup has been restored here before
	Foreign bool // replace another cluster on this machine
	// AcceptAmbiguous accepts a destination's newest backup even if a freshly restored cluster made it.
	AcceptAmbiguous bool
	// Timeout limits the steps after the backup was read, however long that took; 0: no limit.
	Timeout time.Duration
	// Confirm is asked before anything is changed; nil: the answer is yes.
	Confirm steps.Confirm
	// StartHint and StopHint tell the user how to start this master, and to stop the others; empty:
	// as on a machine with systemd.
	StartHint, StopHint string

	// generations replaces the question to the other masters' agents, in tests.
	generations func(context.Context) []etcddata.Generation
}

// Result is what `restore -o json` prints: a contract, see docs/reference/json.md.
type Result struct {
	Backup   string               `json:"backup"`
	Manifest backup.Manifest      `json:"manifest"`
	To       *backups.Reached     `json:"to,omitempty"` // with --to
	Master   string               `json:"master"`
	DryRun   bool                 `json:"dryRun,omitempty"`
	Etcd     etcdrestore.Restored `json:"etcd,omitzero"`
	Start    *converge.Result     `json:"start,omitempty"`
	// Unchanged: an earlier command had completed this restore, so nothing was restored now.
	Unchanged   bool     `json:"unchanged,omitempty"`
	Files       []string `json:"files,omitempty"`       // written besides the keys and the configuration
	RotatedKeys []string `json:"rotatedKeys,omitempty"` // the backup's differ from those that this machine had

	Rotated []master.RotatedKey `json:"-"` // the same keys, with the commands that rotate them
}

// Run restores the backup on this machine. The Result is nil if the user declined. An error says how
// to continue, and how to go back.
func Run(ctx context.Context, o Options) (result *Result, err error) {
	r := &run{session: newSession(o), src: o.Source}
	if !o.Machine.DryRun {
		defer func() { err = withRecoveryHint(r.layout, ctx.Err() != nil, err) }()
		if err := r.settleKeys(); err != nil { // the key that opens the backup may be among them
			return nil, err
		}
	}
	if r.src == nil {
		o.From.fixed = continuedMoment(r.layout, o.From)
		if r.src, err = Open(ctx, r.Machine, o.From); err != nil {
			return nil, err
		}
		defer r.src.Close()
	}
	if err := r.plan(); err != nil {
		return nil, err
	}
	switch {
	case o.Machine.DryRun:
		err = r.dryRun(ctx)
	case o.Machine.Offline:
		err = r.offline(ctx)
	default:
		err = etcdadmin.Explain(r.online(ctx))
	}
	if errors.Is(err, errDeclined) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return r.finalResult(), nil
}

// run is a restore in progress.
type run struct {
	session
	src *Source

	// Set by plan.
	cluster       *config.Cluster
	self          config.Master
	configFile    string // from which cluster was read
	backupsConfig bool   // that is the backup's own
	replacesOther bool   // it replaces the installed configuration of another cluster
	files         master.FilePlan
	rotated       []master.RotatedKey

	result Result
}

func (r *run) finalResult() *Result {
	out := r.result
	out.Backup, out.Manifest, out.Master, out.DryRun = r.src.name, r.src.Manifest, r.self.Name, r.Machine.DryRun
	out.Files, out.Rotated = r.files.Missing, r.rotated
	if p := r.src.point; p != nil {
		out.To = &p.Reached
	}
	for _, k := range r.rotated {
		out.RotatedKeys = append(out.RotatedKeys, k.Name)
	}
	return &out
}

// dryRun checks everything and changes nothing.
func (r *run) dryRun(ctx context.Context) error {
	r.src.trial = true
	p, err := r.prepare(ctx)
	if err != nil {
		return err
	}
	r.announce()
	r.say("the backup is intact and fits; dry run: nothing was changed")
	r.result.Etcd = p.Restored
	return p.Discard()
}

// member is the configuration of this machine's etcd member.
func (r *run) member() (etcdconf.Config, error) {
	return etcdconf.FromConfig(r.cluster, r.layout, r.self.Name)
}

// prepare copies the source's data to this machine, and tests it with the files that the machine will
// have.
func (r *run) prepare(ctx context.Context) (*etcdrestore.Prepared, error) {
	member, err := r.member()
	if err != nil {
		return nil, err
	}
	p, err := r.src.Prepare(ctx, member)
	if err != nil {
		return nil, err
	}
	written := master.Archived{}
	for _, path := range r.files.Missing {
		written[path[1:]] = r.src.Files[path[1:]]
	}
	files := master.Layers{written, master.Disk(r.layout), master.Disk{}} // a master of hactl dev reads them outside its root
	if err := r.src.Test(ctx, p, r.cluster, r.layout, files); err != nil {
		return nil, err
	}
	if err := r.confirmRepeats(); err != nil {
		return nil, errors.Join(err, p.Discard())
	}
	return p, nil
}

// session is what a restore and an undo have in common: the machine, and the user.
type session struct {
	Options
	layout layout.Layout
}

func newSession(o Options) session {
	o.Machine.Progress = cmp.Or(o.Machine.Progress, io.Discard)
	o.StartHint = cmp.Or(o.StartHint, "systemctl start hactl.target")
	o.StopHint = cmp.Or(o.StopHint, "stop it there first; if the cluster was restored there, use hactl join here instead")
	return session{o, o.Machine.Layout}
}

func (s session) say(format string, args ...any) {
	fmt.Fprintf(s.Machine.Progress, format+"\n", args...)
}

// errDeclined ends a command whose user has answered no.
var errDeclined = errors.New("declined")

func (s session) confirm(format string, args ...any) error {
	yes, err := s.Confirm.Ask(format, args...)
	if err == nil && !yes {
		return errDeclined
	}
	return err
}

// AddWorkloads adds those that wait for a lost node or a missing volume to the status of a restore that is done.
// It only explains, and so has no error.
func (r *Result) AddWorkloads(ctx context.Context, l layout.Layout) {
	if r.Start == nil || r.Start.Report == nil {
		return
	}
	if cluster, err := config.Load(l); err != nil || cluster.IsPractice() {
		return
	}
	api, err := connect.API(l)
	if err != nil {
		return
	}
	defer api.Close()
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	r.Start.Report.Workloads = collect.Workloads(ctx, api, r.Start.Master)
	status.Judge(r.Start.Report)
}
