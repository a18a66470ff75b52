package finding

import (
	"slices"
	"strings"
	"testing"
)

func TestList(t *testing.T) {
	v := Verdict{Check: "Disk"}
	v.Add(Warning, "look at it", "%d%% full", 80)
	found := append(v.Findings, Finding{Check: "Port", Level: Error, Problem: "taken"}, Finding{Check: "Clock", Level: Error, Problem: "off"})
	l := NewList(found, []string{"CLOCK"})
	if got := []string{l[0].Check, l[1].Check, l[2].Check}; !slices.Equal(got, []string{"Port", "Disk", "Clock"}) {
		t.Errorf("the order is %v", got)
	}
	if !slices.Equal(l.Errors(), []string{"Port"}) || l.Count(Warning) != 2 || !l[2].Ignored || found[2].Ignored {
		t.Errorf("with the clock ignored: %+v", l)
	}
	if l := NewList(found, []string{"all"}); l.Count(Error) > 0 {
		t.Errorf("with all ignored: %+v", l)
	}
	if !l.Has("Disk") || l.Has("Memory") {
		t.Errorf("has: %+v", l)
	}
	want := "\nerror    Port   taken\n                try: \nwarning  Disk   80% full\n                try: look at it\n" +
		"warning  Clock  off (an error, ignored)\n                try: \n"
	if l.String() != want {
		t.Errorf("got\n%s\nwant\n%s", l, want)
	}
}

func TestCheckIgnore(t *testing.T) {
	checks := []string{"Disk", "Port"}
	if err := CheckIgnore([]string{"disk", "All"}, checks); err != nil {
		t.Error(err)
	}
	if err := CheckIgnore([]string{"disc", "port", "x"}, checks); err == nil || !strings.Contains(err.Error(), `"disc", "x", only all, Disk, Port`) {
		t.Error(err)
	}
}
