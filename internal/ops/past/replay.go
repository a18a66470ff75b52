package past

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"strings"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/protobuf/proto"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube/stored"
)

// Precision says how well a time is known.
type Precision string

// The precisions.
const (
	Exact  Precision = "exact"  // the chain has recorded it
	About  Precision = "about"  // etcd records no times: this is the last one that an API server had written, up to 10 s earlier
	Before Precision = "before" // it happened between two sources
)

// Point is a moment in the cluster's past.
type Point struct {
	Revision  int64     `json:"revision"`
	Time      time.Time `json:"time"`
	Precision Precision `json:"precision"`
	Source    string    `json:"source"`
}

// When returns the time in UTC, after a word for its precision.
func (p Point) When() string {
	return strings.TrimPrefix(string(p.Precision)+" "+p.Time.UTC().Format(time.RFC3339), string(Exact)+" ")
}

func (p Point) String() string {
	return fmt.Sprintf("%s, revision %d, from %s", p.When(), p.Revision, p.Source)
}

// change is the step from one version of an object to the next; nil: it does not exist.
type change struct {
	Point
	key      stored.Key
	from, to *Object
}

// replay reads sources in order, and keeps the state of some objects.
type replay struct {
	*Archive
	want  func(stored.Key) bool
	until chain.Moment       // it ends with errReached before anything later
	see   func(change) error // is called before the state changes; may be nil
	// undoing keeps the record of a Helm release as it was before its uninstall, which is where that deletion begins.
	undoing bool

	state     State // nil: nothing was read yet
	held      State // an earlier state whose values are still needed
	compactAt int64 // the size of the values at which compact is due
	begin, at Point
	problems  []error // why sources could not be read
	readEtcd  bool    // it has read the running cluster's etcd to its end
}

var errReached = errors.New("the moment is reached")

// run reads the sources from first to last. It warns of those that it cannot read, and goes on with the next.
func (r *replay) run(ctx context.Context, first, last int) error {
	for i := first; i <= last; i++ {
		end := int64(math.MaxInt64)
		if i+1 < len(r.sources) {
			end = r.sources[i+1].revision
		}
		switch err := r.read(ctx, r.sources[i], end); {
		case errors.Is(err, errReached):
			return nil
		case err != nil:
			return err
		}
	}
	return nil
}

// unreadable records a problem of a source. It returns an error if there is no point in going on.
func (r *replay) unreadable(ctx context.Context, what string, err error) error {
	nothingLeft := len(r.sources) == 1 && r.state == nil
	if ctx.Err() != nil || nothingLeft {
		return errors.Join(err, context.Cause(ctx))
	}
	r.problems = append(r.problems, err)
	r.say("warning: %s cannot be read: %v", what, err)
	return nil
}

// read reads a source's snapshot, unless the changes up to it are known, and then its chain up to the revision end.
func (r *replay) read(ctx context.Context, s source, end int64) error {
	c, err := s.open(ctx)
	if err != nil {
		return r.unreadable(ctx, s.name, err)
	}
	defer c.close()
	r.keyed[s.name] = true
	if err := r.addKeys(c.files, c.manifest.Versions.Kubernetes); err != nil {
		return r.unreadable(ctx, s.name, err)
	}
	if r.state == nil || r.at.Revision < c.manifest.Revision {
		r.say("reading %s", s.name)
		file, err := newScratch(r.cfg.Scratch)
		if err != nil {
			return err
		}
		defer file.close()
		if err := c.snapshot(file); err != nil {
			return r.unreadable(ctx, s.name, err)
		}
		if err := r.readSnapshot(ctx, file.path(), s.name, c.manifest.Made); err != nil {
			return err
		}
		r.readEtcd = s.revision == running
	}
	if end <= s.revision {
		return nil
	}
	for _, open := range c.chains {
		var stopped error
		pieces, err := open(end)
		if err == nil && min(pieces.End(), end) > r.at.Revision {
			err = pieces.Read(ctx, min(pieces.End(), end), func(rev chain.Revision) error {
				stopped = r.readRevision(ctx, rev, c.manifest.Versions.Kubernetes)
				return stopped
			})
		}
		if stopped == nil && err != nil {
			stopped = r.unreadable(ctx, "the changes after "+s.name, err)
		}
		if stopped != nil {
			return stopped
		}
	}
	return nil
}

func (r *replay) readRevision(ctx context.Context, rev chain.Revision, kubernetes string) error {
	if rev.Files != nil {
		if err := r.addKeys(rev.Files, kubernetes); err != nil {
			r.say("warning: the keys at revision %d cannot be read: %v", rev.Number, err)
		}
	}
	if rev.Number <= r.at.Revision {
		return nil
	}
	if err := r.advance(Point{rev.Number, rev.Time, Exact, "the continuous backup"}); err != nil {
		return err
	}
	for _, e := range rev.Events {
		r.learnType(e.Kv)
		k, ok := r.parseKey(string(e.Kv.Key))
		if !ok || !r.want(k) {
			continue
		}
		var o *Object
		var err error
		if e.Type == mvccpb.Event_PUT {
			o, err = r.keep(ctx, k, string(e.Kv.Key), rev.Number, e.Kv.Value)
		}
		if err == nil {
			err = r.apply(change{r.at, k, r.state[k], o})
		}
		if err != nil {
			return err
		}
	}
	return r.compactIfDue()
}

// minGarbage is how much the values grow at least between two compactions.
const minGarbage = 4 << 20

// compactIfDue must only be called when no Object outside r.state and r.held is needed.
func (r *replay) compactIfDue() error {
	if r.values.size < r.compactAt {
		return nil
	}
	err := r.compact(r.state, r.held)
	r.compactAt = r.values.size + max(r.values.size/4, minGarbage)
	return err
}

// advance moves on to p, unless that is too late.
func (r *replay) advance(p Point) error {
	laterRevision := r.until.Revision > 0 && p.Revision > r.until.Revision
	laterTime := !r.until.Time.IsZero() && p.Time.After(r.until.Time)
	if laterRevision || laterTime {
		return errReached
	}
	r.at = p
	r.at.Time = p.Time.UTC()
	return nil
}

func (r *replay) apply(c change) error {
	if r.undoing && c.Precision != Before && c.from != nil && c.to != nil && c.to.uninstalled {
		return nil
	}
	if hasObject := c.from != nil || c.to != nil; hasObject && r.see != nil {
		if err := r.see(c); err != nil {
			return err
		}
	}
	r.state.set(c.key, c.to)
	return nil
}

func (s State) set(k stored.Key, o *Object) {
	s[k] = o
	if o == nil {
		delete(s, k)
	}
}

// readSnapshot reads a database, whose rows are in the order of their revisions. Those up to its last compaction
// are the state at that revision, and the others are all changes since.
func (r *replay) readSnapshot(ctx context.Context, file, name string, made time.Time) error {
	compacted, err := lastCompaction(file)
	if err == nil {
		err = r.learnTypes(ctx, file)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	known, base, clock := r.at.Revision, State(nil), time.Time{}
	if r.state == nil || compacted > known {
		base, known = State{}, 0
	}
	endBase := func() error {
		next := base
		base = nil
		if next != nil {
			if err := r.jump(next, Point{compacted, clock, About, name}); err != nil {
				return err
			}
		}
		return r.compactIfDue()
	}
	err = eachRow(ctx, file, func(revision int64, kv *mvccpb.KeyValue, deleted bool) (err error) {
		if revision > compacted {
			if err := endBase(); err != nil {
				return err
			}
		}
		k, ok := r.parseKey(string(kv.Key))
		wanted := ok && revision > known && r.want(k)
		var o *Object
		if wanted && !deleted {
			o = r.state[k]
			if o == nil || o.Revision != revision {
				o, err = r.keep(ctx, k, string(kv.Key), revision, kv.Value)
			}
		}
		if t := r.timeIn(k, kv, o); !t.After(made.Add(time.Minute)) { // clients can write any time into an object
			clock = later(clock, t)
		}
		switch {
		case err != nil, revision <= known:
		case base == nil && wanted && deleted && !r.until.Time.IsZero() && clock.Add(leasePeriod).After(r.until.Time):
			return errReached // a deletion leaves no time, and may have come after the moment
		case base == nil:
			if err = r.advance(Point{revision, later(clock, r.at.Time), About, name}); err == nil && wanted {
				err = r.apply(change{r.at, k, r.state[k], o})
			}
		case wanted:
			base.set(k, o)
		}
		return err
	})
	if err == nil {
		err = endBase()
	}
	return err
}

// leasePeriod is how often each API server renews its Lease, which has the time.
const leasePeriod = 10 * time.Second

// timeIn returns the time at which an API server wrote a row, or an earlier one.
func (r *replay) timeIn(k stored.Key, kv *mvccpb.KeyValue, o *Object) (t time.Time) {
	if o != nil {
		t = o.touched
	}
	if k.Type() != "leases" || k.Namespace != "kube-system" || !strings.HasPrefix(k.Name, "apiserver-") {
		return t
	}
	value, _ := r.decrypt(string(kv.Key), kv.Value)
	if lease, _, err := stored.Decode(value); err == nil {
		text, _, _ := unstructured.NestedString(lease.Object, "spec", "renewTime")
		t, _ = time.Parse(time.RFC3339, text)
	}
	return t
}

// jump moves on to a state whose changes no source has, and shows how it differs.
func (r *replay) jump(next State, p Point) error {
	if err := r.advance(p); err != nil {
		return err
	}
	if r.state == nil {
		r.state, r.begin = next, r.at
		return nil
	}
	p = r.at
	p.Precision = Before
	both := maps.Clone(r.state)
	maps.Copy(both, next)
	for _, o := range both.Sorted() {
		if from, to := r.state[o.Key], next[o.Key]; from != to {
			if err := r.apply(change{p, o.Key, from, to}); err != nil {
				return err
			}
		}
	}
	return nil
}

// revisionLen is the length of a revision in the database. That of a deletion has a mark after it.
const revisionLen = 17

func lastCompaction(file string) (revision int64, err error) {
	err = etcddata.ViewDatabase(file, func(tx *bolt.Tx) error {
		for _, name := range [][]byte{schema.ScheduledCompactKeyName, schema.FinishedCompactKeyName} {
			if value := etcddata.Value(tx, schema.Meta, name); value != nil {
				revision = max(revision, mvcc.BytesToRev(value).Main)
			}
		}
		return nil
	})
	return revision, err
}

// mappedAtOnce is how much of a database is read before it is opened anew, which takes its pages out of memory.
const mappedAtOnce = 32 << 20

func eachRow(ctx context.Context, file string, each func(revision int64, kv *mvccpb.KeyValue, deleted bool) error) (err error) {
	for next := []byte{}; next != nil && err == nil; {
		err = etcddata.ViewDatabase(file, func(tx *bolt.Tx) error {
			rows := tx.Bucket(schema.Key.Name()).Cursor()
			key, value := rows.Seek(next)
			for size := 0; key != nil && size < mappedAtOnce; key, value = rows.Next() {
				size += len(value)
				kv := &mvccpb.KeyValue{}
				if err := proto.Unmarshal(value, kv); err != nil {
					return err
				}
				if err := each(mvcc.BytesToRev(key).Main, kv, len(key) > revisionLen); err != nil {
					return err
				}
			}
			next = append([]byte(nil), key...)
			return context.Cause(ctx)
		})
	}
	return err
}
