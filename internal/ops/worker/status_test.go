package worker

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/must"
)

func TestStatusOfAWorker(t *testing.T) {
	w := newWorld(t)
	w.quick()
	must.Do(w.T, w.join())
	want := func(text string) {
		t.Helper()
		r := must.Get(Read(w.cfg.Layout))(w.T)
		s := Check(t.Context(), w.cfg.Layout, r, w)
		got := []string{string(s.Verdict)}
		for _, reason := range s.Reasons {
			got = append(got, reason.Code)
		}
		if strings.Join(got, " ") != text {
			t.Errorf("%+v, want %s", s, text)
		}
	}
	want("healthy")
	must.Do(w.T, w.Stop(t.Context(), follower+".timer"))
	want("degraded process-not-active")
	w.mu.Lock()
	clear(w.nodes)
	w.mu.Unlock()
	want("down node-not-ready process-not-active")
	uncertified := Check(t.Context(), layout.Layout{Root: t.TempDir()}, Record{Node: "w1"}, w)
	if uncertified.Reasons[0].Kind != status.KindNoCertificate || uncertified.ReachesAPI() {
		t.Errorf("without a certificate: %+v", uncertified)
	}
	must.Get(Leave(t.Context(), w.cfg))(w.T)
	want("down node-left")
}

func TestAnExpiredCertificateNeedsNoReset(t *testing.T) {
	w := newWorld(t)
	w.quick()
	must.Do(w.T, w.join())
	for left, reset := range map[time.Duration]bool{time.Hour: true, -time.Minute: false} {
		w.shorten(time.Hour, left, "w1")
		if hint := rejoinHint(w.cfg.Layout); strings.Contains(hint, "hactl reset") != reset {
			t.Errorf("with %v left: %s", left, hint)
		}
	}
}
