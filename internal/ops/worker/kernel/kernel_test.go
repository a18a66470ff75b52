package kernel

import (
	"errors"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config/layout"
)

const (
	uplink = "net/ipv6/conf/eth0.7/accept_ra" // has the default route from an advertisement
	own    = "net/ipv6/conf/eth1/accept_ra"
	pod    = "net/ipv6/conf/veth1/accept_ra"
)

var fresh = Before{forwardIPv4: "0", forwardIPv6: "0", bridgeIPv4: "1", bridgeIPv6: "0", uplink: "1", own: "1", pod: "1"}

func newMachine(t *testing.T) layout.Layout {
	l, zero := layout.Layout{Root: t.TempDir()}, strings.Repeat("0", 32)
	route := zero + " 00 " + zero + " 00 " + zero + " 00000400 00000001 00000000 "
	errs := []error{atomicfile.MkdirWrite(l.Under("/proc/net/ipv6_route"), []byte(route+"00450003 eth0.7\n"+route+"00000001 veth1\n"), 0o644, 0o755)}
	for key, value := range fresh {
		errs = append(errs, atomicfile.MkdirWrite(procFile(l, key), []byte(value+"\n"), 0o644, 0o755))
	}
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	return l
}

func values(l layout.Layout) Before {
	all := Before{}
	for key := range fresh {
		all[key], _ = read(l, key)
	}
	return all
}

func TestApplyAndUndo(t *testing.T) {
	l := newMachine(t)
	var before Before
	for range 2 { // the second time, forwarding is on already
		err := Apply(t.Context(), l, Needs{true, true, "eth1"}, before, func(b Before) error { before = b; return nil })
		text, _ := os.ReadFile(l.Under(sysctlFile))
		want := mark + uplink + " = 2\n" + own + " = 2\n" + forwardIPv6 + " = 1\n" + bridgeIPv6 + " = 1\n" + forwardIPv4 + " = 1\n" + bridgeIPv4 + " = 1\n"
		if err != nil || string(text) != want {
			t.Fatalf("%v\n%s", err, text)
		}
	}
	if got := values(l); !maps.Equal(got, Before{forwardIPv4: "1", forwardIPv6: "1", bridgeIPv4: "1", bridgeIPv6: "1", uplink: "2", own: "2", pod: "1"}) {
		t.Errorf("as a node: %v", got)
	}
	if err := errors.Join(os.WriteFile(procFile(l, own), []byte("0\n"), 0o644), Undo(l, before)); err != nil {
		t.Fatal(err)
	}
	want := maps.Clone(fresh)
	want[own] = "0" // the administrator's
	if _, err := os.Stat(l.Under(sysctlFile)); err == nil || !maps.Equal(values(l), want) {
		t.Errorf("afterwards: %v, %v", values(l), err)
	}
}

func TestIPv4LeavesIPv6Alone(t *testing.T) {
	l, want := newMachine(t), maps.Clone(fresh)
	want[forwardIPv4] = "1"
	if err := Apply(t.Context(), l, Needs{IPv4: true, Interface: "eth1"}, nil, func(Before) error { return nil }); err != nil || !maps.Equal(values(l), want) {
		t.Errorf("%v, %v", values(l), err)
	}
}

func TestNothingChangesThatCannotBeUndone(t *testing.T) {
	l, full := newMachine(t), errors.New("no space left")
	if err := Apply(t.Context(), l, Needs{true, true, "eth1"}, nil, func(Before) error { return full }); !errors.Is(err, full) || !maps.Equal(values(l), fresh) {
		t.Errorf("%v, %v", values(l), err)
	}
}

// After two joins, Undo restores the values from before the first. Each mutant tells the second one something
// else.
func TestUndoMutants(t *testing.T) {
	restores := func(told func(layout.Layout, Before) Before) bool {
		l := newMachine(t)
		var saved Before
		apply := func(before Before) error {
			return Apply(t.Context(), l, Needs{true, true, "eth1"}, before, func(b Before) error { saved = b; return nil })
		}
		err := apply(nil)
		err = errors.Join(err, apply(told(l, saved)))
		if err = errors.Join(err, Undo(l, saved)); err != nil {
			t.Fatal(err)
		}
		return maps.Equal(values(l), fresh)
	}
	if !restores(func(_ layout.Layout, b Before) Before { return b }) {
		t.Error("a setting is lost")
	}
	for name, told := range map[string]func(layout.Layout, Before) Before{
		"each join is the first":        func(layout.Layout, Before) Before { return nil },
		"what is there now is original": func(l layout.Layout, _ Before) Before { return values(l) },
	} {
		if restores(told) {
			t.Errorf("the mutant %q is not caught", name)
		}
	}
}
