package restore

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"filippo.io/age"

	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/backups"
)

// This file has what is special about a restore to a moment. "latest" and "10m ago" mean something else each time,
// so the command turns them into a fixed moment, for the other masters and for its own next run.

// readPoint opens the full backup and the changes that lead to s.from.To.
func (s *Source) readPoint(ctx context.Context, finder backups.Finder, ids []age.Identity) error {
	to, err := chain.ParseMoment(cmp.Or(s.from.fixed, s.from.To), time.Now())
	if err != nil {
		return err
	}
	p, err := finder.OpenAt(ctx, s.from.Backup, ids, to)
	if err != nil {
		return err
	}
	s.warn(p.Warnings...)
	s.point, s.latest, s.name, s.Manifest, s.Files, s.Secrets = p, to == chain.Moment{}, p.Name, p.Manifest, p.Files, master.SecretsIn(p.Files)
	s.snapshot, s.database, s.close = p.Snapshot, etcdrestore.StripHashUnchecked, p.Close
	// A time stays a time: in their own directories, the masters have noted slightly different times for each revision.
	// Only the first master's data is used, so they need not agree on the revision, unless one has far too little.
	s.fixed, s.ID = strconv.FormatInt(p.Revision, 10), fmt.Sprintf("%s-%s-to-r%d", p.Manifest.Cluster, p.Manifest.ID, p.Revision)
	if at := to.Time.UTC(); !at.IsZero() && !p.Short {
		s.fixed = at.Format("2006-01-02 15:04:05.999999999 UTC")
		s.ID = fmt.Sprintf("%s-%s-to-%s", p.Manifest.Cluster, p.Manifest.ID, at.Format("20060102T150405.999999999Z"))
	}
	return nil
}

// asked is what the user has typed to choose the moment; empty: there is none.
func (f From) asked() string {
	if f.To == "" {
		return ""
	}
	return f.Backup + " --to " + f.To
}

// continuedMoment returns the fixed moment of the same command, if that was interrupted after it had begun to
// change this machine; empty: it was not.
func continuedMoment(l layout.Layout, from From) string {
	last, err := readInterrupted(l)
	if err != nil || !last.Changed || last.Asked != from.asked() || time.Since(last.began) > repeatWindow {
		return ""
	}
	return last.Moment
}

// announceMoment says how the other masters get the same moment.
func (r *run) announceMoment() {
	switch s := r.src; {
	case s.point == nil || s.fixed == s.from.To:
	case s.from.fixed != "":
		r.say("This continues the interrupted restore, to the same moment: --to %s", plain.Word(s.fixed))
	case len(r.cluster.Masters) > 1:
		r.say("On the other masters, name the same moment: --to %s", plain.Word(s.fixed))
	}
}
