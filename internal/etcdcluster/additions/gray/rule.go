package gray

import (
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/knock"
	"github.com/hactl/hactl/internal/base/majority"
)

const (
	// A disk is slow if its syncs have taken verySlowSync in each of the last fewSeconds, or slowSync in each
	// of the last manySeconds. etcd recommends less than 10 ms.
	verySlowSync, fewSeconds = 100 * time.Millisecond, 3
	slowSync, manySeconds    = 40 * time.Millisecond, 60
	// muchFaster is how many times as fast the majority's disks must be.
	muchFaster = 4
	// quietSlack is by how much a witness may have gone without a sync for longer than one of the suspect's takes. Both
	// store the same entries, so otherwise its disk hangs, or it gets no entries, and its times are old.
	quietSlack = 2 * time.Second

	// lossyFrom losses in a series of knocks make a path lossy. If a fifth of the packets are lost in each direction,
	// there are about seven. A path is poor if more than mayLose knocks have no answer.
	lossyFrom, mayLose = 4, 2
)

// disk has the mean time of a sync for each of the last seconds in which there was one.
type disk []time.Duration

func (d disk) with(mean time.Duration) disk { return append(d[max(0, len(d)-manySeconds+1):], mean) }

// slow returns how long a sync takes at least, or 0 if the disk is not slow.
func (d disk) slow() time.Duration {
	if best, _ := d.last(fewSeconds); best >= verySlowSync {
		return best
	}
	if best, _ := d.last(manySeconds); best >= slowSync {
		return best
	}
	return 0
}

// last returns the best and the worst of the last n seconds, or zeros if there have not been so many.
func (d disk) last(n int) (best, worst time.Duration) {
	if len(d) < n {
		return 0, 0
	}
	return slices.Min(d[len(d)-n:]), slices.Max(d[len(d)-n:])
}

// report is a member's answer to a question. Members of different releases exchange it.
type report struct {
	Member uint64        `json:"member"`
	Sync   time.Duration `json:"sync,omitempty"`  // in the worst of the last fewSeconds; 0: unknown
	Quiet  time.Duration `json:"quiet,omitempty"` // since its last sync
	Lossy  []uint64      `json:"lossy,omitempty"` // the members to which many packets are lost
	Poor   []uint64      `json:"poor,omitempty"`  // those, and the ones that it hardly reaches
	Busy   bool          `json:"busy,omitempty"`  // it would not take part in an election now
}

func (r *report) addPath(to uint64, answers knock.Answers) {
	if answers.Losses() >= lossyFrom {
		r.Lossy = append(r.Lossy, to)
	}
	if len(answers) < knock.Count-mayLose {
		r.Poor = append(r.Poor, to)
	}
}

// suspect is a member that seems to have a slow disk, or else to lose packets.
type suspect struct {
	member uint64
	sync   time.Duration // from disk.slow
}

// confirmedBy reports whether the author of r sees the fault, too.
func (s suspect) confirmedBy(r report) bool {
	if s.sync > 0 {
		return r.Sync > 0 && r.Sync*muchFaster <= s.sync && r.Quiet <= s.sync+quietSlack
	}
	return slices.Contains(r.Lossy, s.member)
}

// verdict returns a majority of the voters that see the suspect's fault and reach each other well, or nil. With
// fewer, every write would still wait for a member that works badly.
func (s suspect) verdict(voters []uint64, reports map[uint64]report) []uint64 {
	witnesses := slices.DeleteFunc(slices.Clone(voters), func(id uint64) bool {
		return id == s.member || reports[id].Busy || !s.confirmedBy(reports[id])
	})
	var healthy []uint64
	for _, id := range witnesses {
		reached := slices.DeleteFunc(slices.Clone(witnesses), func(to uint64) bool { return slices.Contains(reports[id].Poor, to) })
		if len(reached) >= majority.Of(len(voters)) {
			healthy = append(healthy, id)
		}
	}
	if len(healthy) < majority.Of(len(voters)) {
		return nil
	}
	return healthy
}

const (
	firstRest, maxRest = 2 * time.Second, 10 * time.Minute
	// newIncidentAfter is how long after the end of a rest the next one is short again.
	newIncidentAfter = 30 * time.Second
)

// rest keeps a member out of further elections after one that it took part in, twice as long each time. Any two
// majorities share a member, so the leadership cannot wander even if the verdicts do.
type rest struct {
	length time.Duration
	until  time.Time
}

func (r rest) lasts(now time.Time) bool { return now.Before(r.until) }

func (r *rest) begin(now time.Time) {
	r.length = min(2*r.length, maxRest)
	if now.Sub(r.until) >= newIncidentAfter {
		r.length = firstRest
	}
	r.until = now.Add(r.length)
}
