package worker

import (
	"errors"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

const (
	uplinkRA = "net/ipv6/conf/eth0.7/accept_ra" // has the default route from an advertisement
	ownRA    = "net/ipv6/conf/eth1/accept_ra"
	podRA    = "net/ipv6/conf/veth1/accept_ra"
)

var freshSysctls = sysctls{forwardIPv4: "0", forwardIPv6: "0", bridgeIPv4: "1", bridgeIPv6: "0", uplinkRA: "1", ownRA: "1", podRA: "1"}

func newKernel(t *testing.T) layout.Layout {
	l, zero := layout.Layout{Root: t.TempDir()}, strings.Repeat("0", 32)
	route := zero + " 00 " + zero + " 00 " + zero + " 00000400 00000001 00000000 "
	errs := []error{atomicfile.MkdirWrite(l.Under("/proc/net/ipv6_route"), []byte(route+"00450003 eth0.7\n"+route+"00000001 veth1\n"), 0o644, 0o755)}
	for key, value := range freshSysctls {
		errs = append(errs, atomicfile.MkdirWrite(procFile(l, key), []byte(value+"\n"), 0o644, 0o755))
	}
	must.Do(t, errors.Join(errs...))
	return l
}

func sysctlsOf(l layout.Layout) sysctls {
	all := sysctls{}
	for key := range freshSysctls {
		all[key], _ = readSysctl(l, key)
	}
	return all
}

func TestSysctlsAreAppliedAndUndone(t *testing.T) {
	l := newKernel(t)
	var before sysctls
	for range 2 { // the second time, forwarding is on already
		err := applySysctls(t.Context(), l, kernelNeeds{true, true, "eth1"}, before, func(b sysctls) error { before = b; return nil })
		text, _ := os.ReadFile(l.Under(sysctlFile))
		want := sysctlMark + uplinkRA + " = 2\n" + ownRA + " = 2\n" + forwardIPv6 + " = 1\n" + bridgeIPv6 + " = 1\n" + forwardIPv4 + " = 1\n" + bridgeIPv4 + " = 1\n"
		if err != nil || string(text) != want {
			t.Fatalf("%v\n%s", err, text)
		}
	}
	if got := sysctlsOf(l); !maps.Equal(got, sysctls{forwardIPv4: "1", forwardIPv6: "1", bridgeIPv4: "1", bridgeIPv6: "1", uplinkRA: "2", ownRA: "2", podRA: "1"}) {
		t.Errorf("as a node: %v", got)
	}
	must.Do(t, errors.Join(os.WriteFile(procFile(l, ownRA), []byte("0\n"), 0o644), undoSysctls(l, before)))
	want := maps.Clone(freshSysctls)
	want[ownRA] = "0" // the administrator's
	if _, err := os.Stat(l.Under(sysctlFile)); err == nil || !maps.Equal(sysctlsOf(l), want) {
		t.Errorf("afterwards: %v, %v", sysctlsOf(l), err)
	}
}

func TestIPv4LeavesIPv6Alone(t *testing.T) {
	l, want := newKernel(t), maps.Clone(freshSysctls)
	want[forwardIPv4] = "1"
	if err := applySysctls(t.Context(), l, kernelNeeds{IPv4: true, Interface: "eth1"}, nil, func(sysctls) error { return nil }); err != nil || !maps.Equal(sysctlsOf(l), want) {
		t.Errorf("%v, %v", sysctlsOf(l), err)
	}
}

func TestNoSysctlChangesThatCannotBeUndone(t *testing.T) {
	l, full := newKernel(t), errors.New("no space left")
	if err := applySysctls(t.Context(), l, kernelNeeds{true, true, "eth1"}, nil, func(sysctls) error { return full }); !errors.Is(err, full) || !maps.Equal(sysctlsOf(l), freshSysctls) {
		t.Errorf("%v, %v", sysctlsOf(l), err)
	}
}

// After two joins, undoSysctls restores the values from before the first. Each mutant tells the second one something
// else.
func TestSysctlMutants(t *testing.T) {
	restores := func(told func(layout.Layout, sysctls) sysctls) bool {
		l := newKernel(t)
		var saved sysctls
		apply := func(before sysctls) error {
			return applySysctls(t.Context(), l, kernelNeeds{true, true, "eth1"}, before, func(b sysctls) error { saved = b; return nil })
		}
		err := apply(nil)
		err = errors.Join(err, apply(told(l, saved)))
		if err = errors.Join(err, undoSysctls(l, saved)); err != nil {
			t.Fatal(err)
		}
		return maps.Equal(sysctlsOf(l), freshSysctls)
	}
	if !restores(func(_ layout.Layout, b sysctls) sysctls { return b }) {
		t.Error("a setting is lost")
	}
	for name, told := range map[string]func(layout.Layout, sysctls) sysctls{
		"each join is the first":        func(layout.Layout, sysctls) sysctls { return nil },
		"what is there now is original": func(l layout.Layout, _ sysctls) sysctls { return sysctlsOf(l) },
	} {
		if restores(told) {
			t.Errorf("the mutant %q is not caught", name)
		}
	}
}
