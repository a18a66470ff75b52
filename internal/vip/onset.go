package vip

import "time"

// onsetEvery limits how often packet loss moves the addresses, because each move resets their clients.
const onsetEvery = time.Minute

// onset finds the beginnings of packet loss. A beginning that comes too soon counts later, if the loss lasts until then.
type onset struct {
	counted bool // the present loss
	last    time.Time
}

// begin is told the result of each check, and reports whether a holder should hand over.
func (o *onset) begin(lossy bool, now time.Time) bool {
	o.counted = o.counted && lossy
	if !lossy || o.counted || now.Sub(o.last) < onsetEvery {
		return false
	}
	o.counted, o.last = true, now
	return true
}
