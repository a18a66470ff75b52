package settings

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"testing"

	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// mutant tells a master something false before each of its calls.
type mutant struct {
	story  string // which must notice
	tell   func(*Settings, *state)
	caught string
}

func (c *cluster) mislead(s *Settings) {
	if c.mutant != nil {
		must.Get(s.update(c.Context(), func(st *state) error { c.mutant.tell(s, st); return nil }))(c.T)
	}
}

// Errorf and Fatalf are for a story's expectations, which a mutant must fail. Errors of calls fail the test itself.
func (c *cluster) Errorf(format string, args ...any) {
	c.Helper()
	c.Fatalf(format, args...)
}

func (c *cluster) Fatalf(format string, args ...any) {
	c.Helper()
	if c.mutant == nil {
		c.T.Fatalf(format, args...)
	}
	c.mutant.caught = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestSettingsMutants(t *testing.T) {
	const rollOut, upgrade = "files differ during a roll-out", "hactl is upgraded and rolled back"
	alone := func(s *Settings, _ *state) {
		s.members = func(context.Context) ([]string, error) { return []string{s.Master}, nil }
	}
	client := etcdtest.Shared(t).Client()
	for name, m := range map[string]*mutant{
		"an old file is a new one": {story: rollOut, tell: func(_ *Settings, st *state) { clear(st.Serials) }},
		"a file from before the add-ons disables them": {story: rollOut, tell: func(s *Settings, st *state) {
			if _, known := st.Masters[s.Master]; !known {
				st.Masters[s.Master] = master{Digest: "another", Serial: st.Serial}
			}
		}},
		"an override ends with any bootstrap":   {story: "an override lasts until the setting changes", tell: func(_ *Settings, st *state) { clear(st.Overrides) }},
		"kube-proxy follows the first master":   {story: "kube-proxy has the oldest master's version", tell: alone},
		"a new hactl renders before all run it": {story: upgrade, tell: alone},
		"an older hactl renders, too": {story: upgrade, tell: func(s *Settings, st *state) {
			if st.newerThan(s.own) {
				st.Rendered.Hactl = s.own.Hactl
			}
		}},
		"rendering that has begun has ended": {story: "another master finishes for one that died", tell: func(_ *Settings, st *state) { st.Complete = true }},
		"nothing is kept":                    {story: "what is kept is not disabled", tell: func(s *Settings, _ *state) { s.Keep = nil }},
	} {
		c := newCluster(t, client)
		c.mutant = m
		var story sync.WaitGroup
		story.Go(func() { stories[m.story](c) })
		story.Wait()
		if t.Logf("%s: %s", name, m.caught); m.caught == "" {
			t.Errorf("not caught: %s", name)
		}
	}
}
