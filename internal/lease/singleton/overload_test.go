package singleton

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// Each run has a new podmaster, as after systemd's watchdog.
func TestStrainOutlivesPodmaster(t *testing.T) {
	for name, c := range map[string]struct {
		every      time.Duration
		overloaded bool
		end        func(*OverloadHistory)
		slow       bool
	}{
		"podmaster is killed":   {time.Minute, true, func(*OverloadHistory) {}, true},
		"the lease is lost":     {time.Minute, true, func(s *OverloadHistory) { s.ended(true) }, true},
		"the work is moved":     {time.Minute, true, func(s *OverloadHistory) { s.ended(false) }, false},
		"drills on a calm host": {time.Minute, false, func(*OverloadHistory) {}, false},
		"now and then":          {40 * time.Minute, true, func(*OverloadHistory) {}, false},
	} {
		file, clock := filepath.Join(t.TempDir(), "strain.json"), &setClock{}
		must.Do(t, os.WriteFile(file, []byte(`{"Runn`), 0o600))
		start := func() *OverloadHistory { return NewOverloadHistory(file, clock, func() bool { return c.overloaded }) }
		for range overloadKills {
			s := start()
			if s.Slow() {
				t.Errorf("%s: slow too early", name)
			}
			s.started()
			clock.now += c.every
			c.end(s)
		}
		s := start()
		if s.Slow() != c.slow || s.within(overloadShown) != c.slow {
			t.Errorf("%s: slow: %v, shown: %v", name, s.Slow(), s.within(overloadShown))
		}
		if clock.now += overloadShown; s.Slow() != c.slow || s.within(overloadShown) {
			t.Errorf("%s, later: slow: %v, shown: %v", name, s.Slow(), s.within(overloadShown))
		}
		if clock.now += overloadTTL; s.Slow() {
			t.Errorf("%s: slow for ever", name)
		}
	}
}

func TestSlowWorkGetsMoreProbes(t *testing.T) {
	for name, c := range map[string]struct {
		slow   bool
		answer func(http.ResponseWriter, *http.Request)
		probes int
	}{
		"silent on a calm machine": {false, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, 2},
		"silent under overload":    {true, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, 2 * slowProbeFactor},
		"never healthy":            {true, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) }, 2 * slowProbeFactor},
	} {
		server := httptest.NewServer(http.HandlerFunc(c.answer))
		h := must.Get(NewHealth(HealthConfig{URL: server.URL, Every: 1, Timeout: 5 * time.Millisecond, Grace: 1, Fails: 2, Slow: func() bool { return c.slow }}))(t)
		probes := 0
		h.watch(context.Background(), make(chan error, 1), func(error) { probes++ }, nil)
		if server.Close(); probes != c.probes {
			t.Errorf("%s: unhealthy after %d probes, want %d", name, probes, c.probes)
		}
	}
}

// Overload does not excuse work that has been healthy, and then says that it is not.
func TestOverloadExcusesNoBadAnswer(t *testing.T) {
	var asked atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if asked.Add(1) > 1 {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer server.Close()
	h := must.Get(NewHealth(HealthConfig{URL: server.URL, Every: 1, Timeout: time.Hour, Slow: func() bool { return true }}))(t)
	if h.watch(t.Context(), make(chan error, 1), nil, nil); asked.Load() != 1+DefaultHealthFails {
		t.Errorf("unhealthy after %d probes", asked.Load())
	}
}
