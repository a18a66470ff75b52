package etcdlock

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// If a member answers at another machine's address, a machine that believes it is this member
// is a copy. If its machine has a new address, or is off, it is not.
func TestElsewhere(t *testing.T) {
	ln := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	at := ln.Addr().String()
	here, there := func(netip.Addr) bool { return true }, func(netip.Addr) bool { return false }
	if got := RemotePeer(t.Context(), []string{"https://" + at}, there); got != at {
		t.Errorf("a member that answers elsewhere is said to be at %q, want %s", got, at)
	}
	if got := RemotePeer(t.Context(), []string{"https://" + at}, here); got != "" {
		t.Errorf("the member itself is said to be at %s", got)
	}
	_ = ln.Close()
	if got := RemotePeer(t.Context(), []string{"https://" + at}, there); got != "" {
		t.Errorf("nobody answers, and the member is said to be at %s", got)
	}
}

func TestAbsence(t *testing.T) {
	a := Absence{After: 10 * time.Second}
	start := time.Unix(1_800_000_000, 0)
	for _, tt := range []struct {
		after        time.Duration
		listed, want bool
	}{
		{0, true, false}, {time.Second, false, false}, {9 * time.Second, false, false},
		{10 * time.Second, true, false}, // replaced: the machine's record names the new member
		{12 * time.Second, false, false}, {21 * time.Second, false, false}, {22 * time.Second, false, true},
	} {
		if got := a.Confirmed(tt.listed, start.Add(tt.after)); got != tt.want {
			t.Errorf("after %v: %v, want %v", tt.after, got, tt.want)
		}
	}
	if now := (&Absence{}); !now.Confirmed(false, start) {
		t.Error("without a limit one answer is enough")
	}
}
