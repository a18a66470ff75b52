package dashboard

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/hactl/hactl/internal/status"
)

// flows is a picture of the connections from each load balancer, on the left, to the API servers, on
// the right. Each master has a row with both.
type flows struct {
	Rows   []flowRow
	Lines  []flowLine
	Height int
}

type flowRow struct {
	Name     string
	Out, In  string // how many connections its balancer has, and its API server
	OutKnown bool
	InTone   status.Tone
	Y        int // the middle
}

type flowLine struct {
	Master          int // the balancer's, which gives the line its colour
	From, To, Width float64
	Kind            string // "flow", "idle": there are none now, "ends": no new ones
	Title           string
}

const (
	flowRowHeight = 44
	flowEnds      = 32 // the height that all lines of a row have together
)

// drawFlows draws what the load balancers report. The widest line has the most connections.
func drawFlows(r *status.Report, masters []string) flows {
	p := flows{Height: flowRowHeight * len(masters)}
	balancers, most := map[string]status.Balancer{}, 10 // a few connections make no thick line
	for _, b := range r.Balancers {
		balancers[b.Name] = b
		for _, k := range b.Backends {
			most = max(most, k.Connections)
		}
	}
	slot := flowEnds / float64(max(3, len(masters)))
	place := func(row, line int) float64 {
		return flowRowHeight*(float64(row)+0.5) + slot*(float64(line)-float64(len(masters)-1)/2)
	}
	in, used, unknown := make([]int, len(masters)), make([]bool, len(masters)), 0
	for i, name := range masters {
		row := flowRow{Name: name, Out: "unknown", Y: flowRowHeight*i + flowRowHeight/2}
		b := balancers[name]
		if b.Backends == nil {
			unknown++
			p.Rows = append(p.Rows, row)
			continue
		}
		for _, k := range b.Backends {
			to := slices.Index(masters, k.Name)
			if to < 0 {
				continue
			}
			in[to], used[to] = in[to]+k.Connections, used[to] || k.State == status.BackendReady
			l := flowLine{
				Master: i, From: place(i, to), To: place(to, i), Width: 1 + (slot-2)*float64(k.Connections)/float64(most),
				Kind: "flow", Title: fmt.Sprintf("%s → %s: %s, connections: %d", name, k.Name, k.State, k.Connections),
			}
			switch {
			case k.State != status.BackendReady && k.Connections == 0:
				continue
			case k.State != status.BackendReady:
				l.Kind = "ends"
			case k.Connections == 0:
				l.Kind = "idle"
			}
			p.Lines = append(p.Lines, l)
		}
		row.Out, row.OutKnown = strconv.Itoa(b.Connections), true
		p.Rows = append(p.Rows, row)
	}
	for i := range p.Rows {
		row := &p.Rows[i]
		row.In = strconv.Itoa(in[i])
		switch {
		case unknown > 0 && in[i] == 0: // unreachable balancers may still use it
			row.In, row.InTone = "unknown", status.ToneUnknown
		case unknown > 0:
			row.In = "at least " + row.In
		case !used[i]:
			row.In, row.InTone = "no new clients", status.ToneBad
		}
	}
	return p
}
