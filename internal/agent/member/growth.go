package member

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/upkeep"
	"github.com/hactl/hactl/internal/status"
)

const (
	// sampleEvery is the pause between two records of the database's size.
	sampleEvery = 5 * time.Minute
	// usageEvery is the pause between two counts of its content.
	usageEvery = time.Hour
	// largestKinds is how many kinds of objects a sample contains.
	largestKinds = 10
	// growthWarning is how long before the database is full a notice says so.
	growthWarning = 30 * 24 * time.Hour
)

// growth records how the database of this master's member grows, and what it contains, in a file
// that survives the agent.
type growth struct {
	samples  []upkeep.Sample
	usage    []etcdadmin.Usage
	counted  time.Time
	history  []etcdadmin.Usage                  // usage at the last NOSPACE that history caused; nil: current data caused it
	reported atomic.Pointer[status.WatchNotice] // nil: nothing to report, or another master reports it
	fullIn   atomic.Int64                       // the time in which the database will be full, in ns; 0: unknown
}

// load reads the file.
func (g *growth) load(file string) {
	if data, err := os.ReadFile(file); err == nil && json.Unmarshal(data, &g.samples) != nil {
		g.samples = nil // the file is damaged: start over
	}
}

// recordSize records the database's size, and decides what the status should report.
func (k *Upkeep) recordSize(ctx context.Context, v upkeep.View, now time.Time) {
	g := &k.growth
	own := v.Own()
	if own == nil || !own.Reachable {
		g.forget()
		return
	}
	self := *own
	full := upkeep.IsOutOfSpace(v.Members)
	every := usageEvery
	if full {
		every = sampleEvery
	}
	if now.Sub(g.counted).Abs() >= every {
		usage, err := k.Admin.Usage(ctx, self)
		if err != nil {
			k.Logger.Debug("etcd's content could not be counted", "err", err)
		} else {
			g.usage, g.counted = usage, now
		}
	}
	if len(g.samples) == 0 || now.Sub(g.samples[len(g.samples)-1].Time).Abs() >= sampleEvery {
		g.samples = upkeep.AddSample(g.samples, upkeep.Sample{Time: now.Round(0).UTC(), InUse: self.DBInUse, Largest: g.largest()})
		if err := jsonfile.Compact.Write(k.GrowthFile, g.samples); err != nil {
			k.Logger.Debug("the size of etcd's database could not be recorded", "err", err)
		}
	}
	o, _ := upkeep.Forecast(g.samples, self.DBQuota)
	g.fullIn.Store(int64(o.FullIn))
	var n *status.WatchNotice
	if self.Role == etcdadmin.Leader { // only one master reports
		n = g.notice(o, full)
	}
	if was := g.reported.Load(); n != nil && was != nil && was.Code == n.Code {
		n.Since = was.Since
	} else if n != nil {
		n.Since = now
	}
	g.reported.Store(n)
}

// forget is for a member that does not answer.
func (g *growth) forget() {
	g.reported.Store(nil)
	g.fullIn.Store(0)
}

// notice warns before etcd refuses writes, or says why it does.
func (g *growth) notice(o upkeep.Outlook, full bool) *status.WatchNotice {
	switch {
	case full:
		return &status.WatchNotice{Name: "etcd", Code: status.CodeEtcdUsage, Text: "etcd is full, and " + g.cause()}
	case o.Over > 0 && o.FullIn <= growthWarning:
		text := fmt.Sprintf("etcd's database will be full in about %s if it keeps growing as in the last %s", plain.About(o.FullIn), plain.About(o.Over))
		if o.Most != "" {
			text += fmt.Sprintf("; most of the growth is %s (%s more)", o.Most, bytesText(o.MostBy))
		}
		return &status.WatchNotice{Name: "etcd", Code: status.CodeEtcdGrowing, Text: text}
	default:
		return nil
	}
}

// recordHistory records what the history of a full member consists of, if history is what fills it.
func (k *Upkeep) recordHistory(ctx context.Context, self etcdadmin.MemberStatus) {
	data := int64(0)
	for _, u := range k.growth.usage {
		data += u.Bytes
	}
	if data > self.DBInUse/2 {
		return
	}
	history, err := k.Admin.Churn(ctx, self)
	if err != nil {
		k.Logger.Debug("etcd's history could not be analysed", "err", err)
		return
	}
	k.growth.history = history
}

// cause says what takes up the database, and which part of it has grown in the last day.
func (g *growth) cause() string {
	if len(g.history) > 0 {
		u := g.history[0]
		return fmt.Sprintf("its database was full of old revisions, most of them of %s (%d changes of about %d KiB)", u.Kind, u.Keys, u.Bytes/u.Keys>>10)
	}
	if len(g.usage) == 0 {
		return "it is not known what takes up its database"
	}
	var parts []string
	for _, u := range g.usage[:min(3, len(g.usage))] {
		parts = append(parts, fmt.Sprintf("%s (%s in %d keys%s)", u.Kind, bytesText(u.Bytes), u.Keys, g.since(u)))
	}
	return "its database has mostly " + strings.Join(parts, ", ")
}

// since returns how much a kind of objects has grown since the first sample of the last day.
func (g *growth) since(u etcdadmin.Usage) string {
	for _, s := range g.samples {
		was, known := s.Largest[u.Kind]
		if ago := g.counted.Sub(s.Time); ago > 24*time.Hour || ago <= 0 || !known || u.Bytes < was+was/10 {
			continue
		}
		return fmt.Sprintf(", %s more than %s ago", bytesText(u.Bytes-was), plain.About(g.counted.Sub(s.Time)))
	}
	return ""
}

func (g *growth) largest() map[string]int64 {
	out := map[string]int64{}
	for _, u := range g.usage[:min(largestKinds, len(g.usage))] {
		out[u.Kind] = u.Bytes
	}
	return out
}

func bytesText(n int64) string {
	if n < 10<<30 {
		return fmt.Sprintf("%d MiB", n>>20)
	}
	return fmt.Sprintf("%d GiB", n>>30)
}
