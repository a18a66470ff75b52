package dashboard

import (
	"fmt"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/status"
)

// gauge shows something that can run out. When its bar is full, somebody must act.
type gauge struct {
	Name, Text string
	Percent    int // used up
	Tone       status.Tone
}

// gauges show the space used in etcd and on disks, the certificates' remaining time, and the age of
// the newest backup.
func gauges(r *status.Report) []gauge {
	var out []gauge
	add := func(name string, percent, odd, bad int, format string, args ...any) {
		g := gauge{name, fmt.Sprintf(format, args...), min(100, max(0, percent)), status.ToneGood}
		switch {
		case g.Percent >= bad:
			g.Tone = status.ToneBad
		case g.Percent >= odd:
			g.Tone = status.ToneWarning
		}
		out = append(out, g)
	}
	if size := largest(r.Etcd.Members); size > 0 && r.Etcd.Quota > 0 {
		add("etcd's database", int(100*size/r.Etcd.Quota), 80, 95, "%d MiB of at most %d%s", size>>20, r.Etcd.Quota>>20, timeLeft(r))
	}
	for _, m := range r.Masters {
		for _, n := range notices(m) {
			if free, all := n.FreeMiB, n.SizeMiB; all > 0 {
				add("disk of "+m.Name, 100-100*free/all, 0, 99, "%d MiB of %d at %s", all-free, all, strings.TrimPrefix(n.Name, "disk:"))
			}
		}
	}
	days, file := 0, ""
	for _, m := range r.Masters {
		for _, c := range m.Certificates {
			if soonest := file == "" || c.DaysLeft < days; c.Error == "" && soonest {
				days, file = c.DaysLeft, m.Name+"/"+c.File
			}
		}
	}
	if file != "" {
		add("certificates", 100-days*100/365, 92, 98, "the first one expires in %d days: %s", days, file)
	}
	switch k := r.Backups; {
	case k == nil && r.Answered:
		out = append(out, gauge{Name: "last backup", Text: "not known, or none are made", Tone: status.ToneUnknown})
	case k == nil || k.Every <= 0:
	case k.Made.IsZero():
		add("last backup", 100, 0, 0, "there is none")
	default:
		late := r.Time.Sub(k.Made).Seconds() / float64(k.Every)
		places := ""
		for _, p := range k.Destinations {
			if p.Failed != nil {
				places = ", but not in every destination"
			}
		}
		add("last backup", int(50*late), 75, 100, "%s ago%s", length(r.Time.Sub(k.Made)), places)
		if last := &out[len(out)-1]; places != "" && last.Tone == status.ToneGood {
			last.Tone = status.ToneWarning
		}
	}
	return out
}

// timeLeft says when etcd's database will be full, if it grows steadily.
func timeLeft(r *status.Report) string {
	var first time.Duration
	for _, m := range r.Masters {
		switch {
		case m.OwnEtcd == nil, m.OwnEtcd.FullIn <= 0:
		case first == 0, m.OwnEtcd.FullIn.Duration() < first:
			first = m.OwnEtcd.FullIn.Duration()
		}
	}
	if first == 0 {
		return ""
	}
	return ", full in about " + length(first)
}

func notices(m status.Master) []status.WatchNotice {
	if m.Watchdog == nil {
		return nil
	}
	return m.Watchdog.Notices
}

func largest(members []status.Member) int64 {
	var size int64
	for _, m := range members {
		size = max(size, m.DBSize)
	}
	return size
}

// length formats a duration in a single unit.
func length(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", int(d.Hours()))
	default:
		return fmt.Sprintf("%d days", int(d.Hours()/24))
	}
}
