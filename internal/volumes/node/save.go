package node

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/volumes"
	"github.com/hactl/hactl/internal/volumes/barrier"
	"github.com/hactl/hactl/internal/volumes/mirror"
	"github.com/hactl/hactl/internal/volumes/restic"
)

// copying is one volume on its way into a set. After a failure, the other volumes go on without it.
type copying struct {
	*job
	parent, last restic.Snapshot
	update       *mirror.Update
	set          barrier.Set
	ownerThen    *volumes.OwnerStatus
	paused       time.Duration
	failure      error
}

// save copies the task's volumes at one instant, which the namespace's other nodes share if they can.
func (t *task) save(ctx context.Context) (all error) {
	b, leave, err := t.join(ctx)
	if err != nil {
		return err
	}
	began := time.Now()
	defer func() { t.took = time.Since(began) }()
	var copies []*copying
	for _, j := range t.jobs {
		c := &copying{job: j}
		c.failure = t.lanes.mirror.run(ctx, c.untilDropped(c.begin))
		copies = append(copies, c)
	}
	t.capture(ctx, b, copies)
	leave()
	for _, c := range copies {
		c.ownerThen = c.owner()
		if c.update != nil {
			c.failure = errors.Join(c.failure, c.update.Close())
		}
	}
	for _, c := range copies {
		if c.failure == nil {
			c.failure = t.lanes.upload.run(ctx, c.untilDropped(c.upload))
		}
		c.state.Error, c.state.Missing = text(c.failure), errors.Is(c.failure, errEmpty)
		t.report(ctx, c.job, c.failure)
		all = errors.Join(all, c.failure)
	}
	return all
}

// begin does all that needs no other node.
func (c *copying) begin(ctx context.Context) (err error) {
	if c.parent, c.last, err = c.openRepository(ctx); err != nil { // no pod is paused while the store is down
		return err
	}
	return c.openMirror(ctx)
}

func (c *copying) openMirror(ctx context.Context) (err error) {
	dir := workDir(c.Entry)
	if c.diskOf(dir).spare < 0 {
		return errShort
	}
	if !ondisk.Exists(filepath.Join(dir, mirror.Data)) && !mirror.HasReflinks(dir) && usage(c.Path) > c.room() {
		return mirror.ErrNoSpace
	}
	if c.update, err = (mirror.Mirror{Source: c.Path, Dir: dir, Room: c.room}).Open(); err != nil {
		return err
	}
	return c.update.CatchUp(ctx)
}

func (c *copying) upload(ctx context.Context) error {
	taken := c.update.Result
	if taken.Files == 0 && c.last.HasFiles() {
		return errEmpty
	}
	source := restic.Source{
		Name: mirror.Data, Claim: c.Claim, Origin: filepath.Base(c.Path), At: taken.At, Empty: taken.Files == 0, Set: c.set.ID, Whole: c.set.Whole,
	}
	if c.ownerThen != nil {
		source.Note, _ = json.Marshal(c.ownerThen) // it has come as JSON
	}
	if err := c.repository(c.Passwords[0]).Save(ctx, source, c.parent); err != nil {
		return err
	}
	_ = os.Remove(c.successorMark(c.last)) // if there is one, it means nothing any more
	s := &c.state
	s.Copied, s.Paused, s.Set, s.FormerSet = taken.At.UTC(), c.paused.Seconds(), c.set.ID, s.Set
	return nil
}
