package vip

import (
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/vip/link"
)

// overstays returns the rule that is broken by a holder which is cut off after one more renewal, if left
// says how long it keeps the address.
func overstays(left func(lease.Status, time.Duration) time.Duration) string {
	const sent = time.Hour
	s := lease.Status{Role: lease.Holding, Renewed: sent, Took: time.Second, Until: sent + lease.DefaultTTL, LoopedAt: sent + 2*time.Second}
	for now := sent; now < sent+time.Minute; now += 10 * time.Millisecond {
		switch stays := left(s, now); {
		case stays <= 0 && now < sent+4*renewEvery:
			return "a slow renewal does not cost the address"
		case stays > 0 && now >= sent+2*time.Second:
			return "no second holder after 2 s"
		case stays > 0 && now+link.Lifetime(stays) >= s.Until:
			return "if it freezes, the kernel removes the address before the lease ends"
		}
	}
	return ""
}

func TestHoldMutants(t *testing.T) {
	if broken := overstays(defaultTiming.remaining); broken != "" {
		t.Errorf("broken: %s", broken)
	}
	for name, from := range map[string]func(lease.Status) time.Duration{
		"the time counts from the answer":       func(s lease.Status) time.Duration { return s.Renewed + s.Took },
		"a renewal counts without an answer":    func(s lease.Status) time.Duration { return s.LoopedAt },
		"the address stays for the whole lease": func(s lease.Status) time.Duration { return s.Until - holdFor },
	} {
		if overstays(func(s lease.Status, now time.Duration) time.Duration {
			s.Renewed = from(s)
			return defaultTiming.remaining(s, now)
		}) == "" {
			t.Errorf("not caught: %s", name)
		}
	}
}

func TestAnnouncementMutants(t *testing.T) {
	broken := func(may func(lease.Status, time.Duration) bool) string {
		for _, took := range []time.Duration{0, time.Second} {
			s := lease.Status{Renewed: time.Hour, Took: took, LoopedAt: time.Hour + took + renewEvery}
			switch answered := s.Renewed + took; {
			case !may(s, answered+renewEvery):
				return "the holder announces until the next renewal, however slow the store is"
			case may(s, answered+overdueAfter):
				return "it does not once another master may take the lease"
			}
		}
		return ""
	}
	if rule := broken(defaultTiming.mayAnnounce); rule != "" {
		t.Errorf("broken: %s", rule)
	}
	for name, change := range map[string]func(*lease.Status){
		"it announces while it has the address": func(s *lease.Status) { s.Took += holdFor },
		"a renewal counts without an answer":    func(s *lease.Status) { s.Renewed, s.Took = s.LoopedAt, 0 },
		"the time counts from the sending":      func(s *lease.Status) { s.Took = 0 },
	} {
		if broken(func(s lease.Status, now time.Duration) bool { change(&s); return defaultTiming.mayAnnounce(s, now) }) == "" {
			t.Errorf("not caught: %s", name)
		}
	}
}

// The only master keeps its address through a slow moment, and is safe when others join.
func TestTheOnlyMasterIsPatient(t *testing.T) {
	p := singleMasterTiming
	switch {
	case p.remaining(lease.Status{}, 5*time.Second) <= 0:
		t.Error("a renewal that takes seconds costs the address")
	case p.holdFor+link.Lifetime(0) >= p.ttl:
		t.Error("if it freezes, the address outlives the lease")
	case p.renewEvery >= defaultTiming.holdFor:
		t.Error("a master that joins may see no renewal")
	}
}

func TestALifetimeIsRenewedInTime(t *testing.T) {
	for left := time.Millisecond; left <= singleMasterTiming.holdFor; left += time.Millisecond {
		if pause := putPause(left); 2*pause > link.Lifetime(left) || left <= defaultTiming.holdFor && pause != putEvery {
			t.Fatalf("a lifetime of %v is renewed after %v", left, pause)
		}
	}
}
