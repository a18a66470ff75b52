package dashboard

import (
	"fmt"
	"strings"

	"github.com/hactl/hactl/internal/status"
)

// address returns what the page says about the address that people use; nothing if the cluster has none.
func address(r *status.Report) (cells []cellView) {
	if v := r.VIP; v != nil {
		c := cellView{Cell: status.Cell{Part: "virtual IP " + strings.Join(v.Addresses, ", "), Word: "on no master", Tone: status.ToneBad}}
		switch {
		case v.HeldBy() != "" && len(v.Waiting) > 0:
			c.Word, c.Tone, c.More = "on "+v.Holder, status.ToneGood, "standby: "+strings.Join(v.Waiting, ", ")
		case v.HeldBy() != "":
			c.Word, c.Tone, c.More = "on "+v.Holder, status.ToneWarning, "no standby"
		case r.Etcd.Quorum == status.No:
			c.More = "etcd has no quorum"
		case v.Known != status.Linearizable:
			c.Word, c.Tone = "holder unknown", status.ToneUnknown
		case v.Paused:
			c.More = "paused"
		}
		cells = append(cells, c)
	}
	if f := r.FrontDoor; f != nil {
		c := cellView{status.Cell{Part: "https://" + f.Address, Word: "unknown", Tone: status.ToneUnknown}, f.Why}
		switch f.Serving {
		case status.Yes:
			c.Word, c.Tone, c.More = "serving", status.ToneGood, fmt.Sprintf("%.0f ms", max(1, 1000*float64(f.Latency)))
		case status.No:
			c.Word, c.Tone = "not serving", status.ToneBad
		}
		cells = append(cells, c)
	}
	return cells
}
