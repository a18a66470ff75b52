package status

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// wide is the table, followed by everything else that is known, in sections.
func wide(b *strings.Builder, r *Report) {
	table(b, r)
	memberRows(b, r)
	apiServerRows(b, r)
	backendRows(b, r)
	processRows(b, r)
	certificateRows(b, r)
	watchdogRows(b, r)
	agentRows(b, r)
	rendezvousRows(b, r)
	backupRows(b, r)
	addonRows(b, r)
	spareRows(b, r)
}

func spareRows(b *strings.Builder, r *Report) {
	rows := [][]string{{"SPARE", "READY", "LOST MASTER", "FOR", "WHY NOT"}}
	for _, m := range r.Masters {
		s := standsBy(&m)
		if s == nil {
			continue
		}
		ready, lost := "yes", "-"
		if s.Why != "" {
			ready = "no"
		}
		if s.Lost != "" {
			lost = age(s.LostFor.Duration())
		}
		rows = append(rows, []string{m.Name, ready, cmp.Or(s.Lost, "-"), lost, cmp.Or(s.Why, s.Against, "-")})
	}
	optionalSection(b, rows)
}

func backupRows(b *strings.Builder, r *Report) {
	if r.Backups == nil || len(r.Backups.Destinations) == 0 {
		return
	}
	rows := [][]string{{"BACKUPS", "NEWEST", "SIZE", "BY", "ERROR"}}
	for _, p := range r.Backups.Destinations {
		row := []string{p.URL, since(r.Time, p.Made), sizeOf(p.Size), cmp.Or(p.Master, "-"), ""}
		if p.Failed != nil {
			row[4] = p.Failed.Error
		}
		rows = append(rows, row)
	}
	section(b, rows)
}

func rendezvousRows(b *strings.Builder, r *Report) {
	rows := [][]string{{"RENDEZVOUS", "OPEN", "WHY NOT"}}
	for _, m := range r.Masters {
		switch v := m.Rendezvous; {
		case v == nil:
		case v.Open:
			rows = append(rows, []string{m.Name, "yes", "-"})
		default:
			rows = append(rows, []string{m.Name, "no", v.Why})
		}
	}
	optionalSection(b, rows)
}

func memberRows(b *strings.Builder, r *Report) {
	rows := [][]string{{"ETCD MEMBER", "ID", "ROLE", "TERM", "INDEX", "APPLIED", "DB", "IN USE", "VERSION", "ALARMS", "LATENCY", "ERROR"}}
	for _, m := range r.Etcd.Members {
		row := []string{memberName(&m), cmp.Or(m.ID, "-"), cmp.Or(m.Role, "unknown")}
		if m.Reachable {
			row = append(row, fmt.Sprint(m.Term), fmt.Sprint(m.Index), fmt.Sprint(m.Applied), sizeOf(m.DBSize), sizeOf(m.DBInUse),
				cmp.Or(m.Version, "-"), cmp.Or(strings.Join(m.Alarms, ","), "-"), latency(m.Latency))
		} else {
			row = append(row, "-", "-", "-", "-", "-", "-", "-", "-")
		}
		rows = append(rows, append(row, m.Error))
	}
	section(b, rows)
}

func apiServerRows(b *strings.Builder, r *Report) {
	rows := [][]string{{"API SERVER", "ADDRESS", "READY", "LIVE", "LATENCY", "WHY"}}
	for _, a := range r.APIServers {
		rows = append(rows, []string{a.Master, a.Address, word(a.Ready), word(a.Live), latency(a.Latency), a.Why})
	}
	section(b, rows)
}

func backendRows(b *strings.Builder, r *Report) {
	rows := [][]string{{"BALANCER", "ADDRESS", "SERVING", "LATENCY", "CONNECTIONS", "BACKEND", "STATE", "BACKEND CONNECTIONS", "WHY"}}
	for _, x := range r.Balancers {
		row := []string{x.Name, x.Address, word(x.Serving), latency(x.Latency)}
		if x.Backends == nil {
			rows = append(rows, append(row, "unknown", "unknown", "-", "-", x.Why))
			continue
		}
		row = append(row, fmt.Sprint(x.Connections))
		for i, k := range x.Backends {
			if i > 0 {
				row = []string{"", "", "", "", ""}
			}
			rows = append(rows, append(row, cmp.Or(k.Name, k.Address), k.State, fmt.Sprint(k.Connections), cmp.Or(k.Why, x.Why)))
		}
	}
	section(b, rows)
}

func processRows(b *strings.Builder, r *Report) {
	rows := [][]string{{"MASTER", "PROCESS", "STATE", "PID", "SINCE", "RESTARTS", "LAST EXIT", "STATUS"}}
	for _, m := range r.Masters {
		for _, p := range m.Processes {
			pid := "-"
			if p.MainPID > 0 {
				pid = fmt.Sprint(p.MainPID)
			}
			rows = append(rows, []string{m.Name, p.Name, p.Active, pid, since(r.Time, p.Since), fmt.Sprint(p.Restarts), cmp.Or(p.LastExit, "-"), p.Status})
		}
		if m.ProcessesFrom == "" {
			rows = append(rows, []string{m.Name, "unknown", "-", "-", "-", "-", "-", ""})
		}
	}
	section(b, rows)
}

func certificateRows(b *strings.Builder, r *Report) {
	rows := [][]string{{"MASTER", "CERTIFICATE", "SUBJECT", "EXPIRES", "LEFT", "ERROR"}}
	for _, m := range r.Masters {
		for _, c := range m.Certificates {
			expires, left := "-", "-"
			if c.Error == "" {
				expires, left = c.NotAfter.UTC().Format(time.DateOnly), fmt.Sprintf("%dd", c.DaysLeft)
			}
			rows = append(rows, []string{m.Name, c.File, cmp.Or(c.Subject, "-"), expires, left, c.Error})
		}
		if len(m.Certificates) == 0 {
			rows = append(rows, []string{m.Name, "unknown", "-", "-", "-", ""})
		}
	}
	section(b, rows)
}

func watchdogRows(b *strings.Builder, r *Report) {
	rows := [][]string{{"WATCHDOG", "TARGET", "STATE", "HELD", "REASON"}}
	for _, m := range r.Masters {
		if m.Watchdog == nil {
			continue
		}
		for _, t := range m.Watchdog.Targets {
			state := t.State
			if m.Watchdog.Paused {
				state += " (paused)"
			}
			held := "no"
			if t.Held {
				held = "yes"
			}
			rows = append(rows, []string{m.Name, t.Name, state, held, cmp.Or(t.Reason, "-")})
		}
	}
	optionalSection(b, rows)
}

func agentRows(b *strings.Builder, r *Report) {
	rows := [][]string{{"AGENT", "VERSION", "LATENCY", "CLOCK", "SEES", "ERROR"}}
	for _, m := range r.Masters {
		if !m.Agent.Reachable {
			rows = append(rows, []string{m.Name, "-", "-", "-", "-", m.Agent.Error})
			continue
		}
		var sees []string
		for _, p := range m.Peers {
			sees = append(sees, p.Name+" "+p.State)
		}
		rows = append(rows, []string{m.Name, cmp.Or(m.Agent.Version, "-"), latency(m.Agent.Latency),
			fmt.Sprintf("%+v", m.Agent.Skew.Duration().Round(time.Millisecond)), cmp.Or(strings.Join(sees, ", "), "-"), ""})
	}
	section(b, rows)
}

func word(a Answer) string { return cmp.Or(string(a), string(Unclear)) }

func latency(s Seconds) string {
	if s <= 0 {
		return "-"
	}
	return s.Duration().Round(100 * time.Microsecond).String()
}

func since(now, t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return age(now.Sub(t)) + " ago"
}
