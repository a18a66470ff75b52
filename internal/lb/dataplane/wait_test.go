package dataplane

import "testing"

func TestOnlyManyEventsInARowMakeALoopBusy(t *testing.T) {
	var s streak
	for second := range 100 {
		s = s.after(1, 1000) // a watchdog's handshake
		for range 10 {
			if s = s.after(1, 1); s.busy() {
				t.Fatalf("busy after %d handshakes", second)
			}
		}
	}
	for range busyEvents {
		s = s.after(1, 0)
	}
	if !s.busy() || !s.after(1, 50).busy() {
		t.Error("not busy with one client that never pauses, or after a wait for the processor")
	}
	if !streak(0).after(busyEvents, 1000).busy() {
		t.Error("not busy with many clients at once")
	}
}
