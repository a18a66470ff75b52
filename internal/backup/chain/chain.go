package chain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"sync"
	"time"

	"filippo.io/age"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/base/bounded"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
)

// Chain is the pieces in one destination that follow a full backup.
type Chain struct {
	folder backup.Folder
	base   backup.Manifest
	files  map[string][]byte
	ids    []age.Identity
	pieces []Name // each continues the one before
	beyond []Name // they come after a gap
}

// Point is a revision to which a chain leads.
type Point struct {
	Revision   int64
	Time       time.Time
	Files      map[string][]byte // the keys and files that go with its data
	Kubernetes string            // the version whose formats that has
}

// Open lists the pieces that follow base, whose files are given. There may be none.
func Open(ctx context.Context, t backup.Target, base backup.Manifest, files map[string][]byte, ids []age.Identity) (*Chain, error) {
	return OpenUntil(ctx, t, base, files, ids, math.MaxInt64)
}

// OpenUntil is Open for a reader that stops at the revision end. The listing stops at the first piece that begins after it.
func OpenUntil(ctx context.Context, t backup.Target, base backup.Manifest, files map[string][]byte, ids []age.Identity, end int64) (*Chain, error) {
	c := &Chain{folder: FolderOf(t, base.ID), base: base, files: files, ids: ids}
	all, err := bounded.Call(ctx, func(ctx context.Context) ([]Name, error) { return listUntil(ctx, c.folder, base.Revision+1, end) })
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(all, func(a, b Name) int { return cmp.Compare(a.First, b.First) })
	for i, n := range all {
		if n.First > c.End()+1 {
			c.beyond = all[i:]
			break
		}
		if n.Last > c.End() {
			c.pieces = append(c.pieces, n)
		}
	}
	return c, nil
}

// End is the last revision that can be reached without a gap.
func (c *Chain) End() int64 {
	if len(c.pieces) == 0 {
		return c.base.Revision
	}
	return c.pieces[len(c.pieces)-1].Last
}

// Gap returns ErrGap, wrapped, if there are pieces after End.
func (c *Chain) Gap() error {
	if len(c.beyond) == 0 {
		return nil
	}
	return exitcode.Errorf(exitcode.Failed, "%w: revisions %d to %d, before %s", ErrGap, c.End()+1, c.beyond[0].First-1, When(c.beyond[0].Time)).
		WithHint("revision %d is the last one before the gap: use --to %[1]d, a moment after the next full backup (hactl backup ls), or another master's directory",
			c.End())
}

// Find returns the last revision that is not after the moment. If a clock has jumped, that is the one before
// the first with a later time. Find only reads that piece, and those that change keys.
func (c *Chain) Find(ctx context.Context, to Moment) (Point, error) {
	if to.before(c.base.Revision, c.base.Made) {
		return Point{}, exitcode.Errorf(exitcode.Refused, "%s is from after %s", c.base.Name(), to).WithHint("name an older backup, or only the destination")
	}
	last := slices.IndexFunc(c.pieces, func(n Name) bool { return to.before(n.Last+1, n.Time) })
	if last < 0 && to.Revision != c.End() {
		if err := c.Gap(); err != nil {
			return Point{}, err
		}
		if to.Revision != 0 {
			return Point{}, exitcode.Errorf(exitcode.Refused, "the stored changes end at revision %d, before %s", c.End(), to).
				WithHint("%s", cmp.Or(to.UnixHint(), "use an earlier revision, or latest"))
		}
	}
	if last < 0 {
		last = len(c.pieces) - 1
	}
	p := Point{c.base.Revision, c.base.Made, c.files, c.base.Versions.Kubernetes}
	for i, n := range c.pieces[:last+1] {
		if !n.Keys && i < last-1 { // the last piece may begin after the moment
			p.Revision = n.Last
			continue
		}
		piece, err := Get(ctx, c.folder, c.base.ID, n, c.ids)
		if err != nil {
			return Point{}, unusable(err, p.Revision)
		}
		for _, r := range piece.Revisions[p.Revision+1-n.First:] {
			if to.before(r.Number, r.Time) {
				return p, nil
			}
			if p.Files, _, err = c.filesAt(r, p.Files); err != nil {
				return Point{}, err
			}
			p.Revision, p.Time, p.Kubernetes = r.Number, r.Time, cmp.Or(piece.Kubernetes, p.Kubernetes)
		}
	}
	return p, nil
}

// ahead is how many pieces are fetched at a time. A bucket takes much longer to answer than to send one.
const ahead = 16

// Read calls each with the revisions after the base, up to the revision to, which must not be after End.
func (c *Chain) Read(ctx context.Context, to int64, each func(Revision) error) error {
	return c.read(ctx, to, "", each)
}

// Changes returns the same revisions for a restore. They must continue the last one in the base's database.
func (c *Chain) Changes(ctx context.Context, to int64) *etcdrestore.Changes {
	return &etcdrestore.Changes{After: c.base.Revision, To: to, Read: func(last []*mvccpb.Event, apply func([]*mvccpb.Event, map[int64]int64) error) error {
		digest := ""
		if last != nil {
			digest = Revision{Events: last}.Digest()
		}
		return c.read(ctx, to, digest, func(r Revision) error { return apply(r.Events, r.Leases) })
	}}
}

// read is Read. digest is that of the base's revision; empty: it is unknown.
func (c *Chain) read(ctx context.Context, to int64, digest string, each func(Revision) error) error {
	if to > c.End() {
		return fmt.Errorf("%w: revisions %d to %d", ErrGap, c.End()+1, to)
	}
	ctx, cancel := context.WithCancel(ctx)
	var fetching sync.WaitGroup
	defer fetching.Wait()
	defer cancel()
	type result struct {
		file []byte
		err  error
	}
	var queue []chan result
	at, files := c.base.Revision, c.files
	for i := 0; at < to; i++ {
		for next := i + len(queue); len(queue) < ahead && next < len(c.pieces) && c.pieces[next].First <= to; next++ {
			done := make(chan result, 1)
			queue = append(queue, done)
			fetching.Go(func() {
				file, err := bounded.Call(ctx, func(ctx context.Context) ([]byte, error) { return fetch(ctx, c.folder, c.pieces[next]) })
				done <- result{file, err}
			})
		}
		n, got := c.pieces[i], <-queue[0]
		queue = queue[1:]
		if got.err != nil {
			return unusable(got.err, at)
		}
		piece, err := unseal(got.file, c.base.ID, n, c.ids)
		if err == nil && digest != "" && piece.digestAt(at) != digest {
			err = fmt.Errorf("the piece %s: %w", n, ErrForeign)
		}
		if err != nil {
			return unusable(err, at)
		}
		for _, r := range piece.Revisions[at+1-n.First : min(to, n.Last)+1-n.First] {
			var changed bool
			if files, changed, err = c.filesAt(r, files); err != nil {
				return err
			}
			if changed {
				r.Files = files
			}
			if err := each(r); err != nil {
				return err
			}
		}
		at, digest = n.Last, piece.digestAt(n.Last)
	}
	return nil
}

// unusable says what can be restored without a piece that follows the revision good.
func unusable(err error, good int64) error {
	for _, final := range []error{ErrForeign, backup.ErrDamaged, backup.ErrKey, backup.ErrNotFound} {
		if errors.Is(err, final) {
			return exitcode.Errorf(exitcode.Failed, "%w", err).WithHint("revision %d is the last one before that piece: use --to %[1]d, or another destination", good)
		}
	}
	return err
}

// filesAt returns the files that go with r, given those that went with the revision before. A rotation writes
// the keys of each stage to etcd before any master uses them, so they are right however late r was recorded.
func (c *Chain) filesAt(r Revision, files map[string][]byte) (_ map[string][]byte, changed bool, _ error) {
	changed = r.Files != nil
	if changed {
		files = r.Files
	}
	for _, e := range r.Events {
		if e.Type != mvccpb.Event_PUT || !rotation.IsSpec(string(e.Kv.Key)) {
			continue
		}
		ring, err := pki.ParseKeyring(files[path.Join(layout.Layout{}.PKI(), pki.GossipKeyFile)[1:]])
		var order *rotation.Spec
		if err == nil {
			order, err = rotation.OpenSpec(ring.Joined(), c.base.Cluster, string(e.Kv.Key), e.Kv.Value)
		}
		if err != nil {
			return nil, false, unusable(fmt.Errorf("%w: the keys at revision %d: %w", backup.ErrDamaged, r.Number, err), r.Number-1)
		}
		files, changed = maps.Clone(files), true
		maps.Copy(files, order.Files)
	}
	return files, changed, nil
}
