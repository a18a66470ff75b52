package status

import (
	"fmt"
	"time"
)

func withLostNodes(r *Report) {
	r.Failover = &Failover{
		Level: "fence", Nodes: 20, Limit: 7, Held: 9, Unwatched: 1,
		Silent:   []SilentNode{{"w1", "fence", now.Add(-time.Hour)}},
		Unfenced: []UnfencedNode{{"w7", "it has no watchdog device"}, {"w8", "it runs no fencer"}},
	}
	for i := range 5 {
		r.Failover.Silent = append(r.Failover.Silent, SilentNode{fmt.Sprint("w", i+2), "traffic", now.Add(-4 * time.Second)})
	}
}
