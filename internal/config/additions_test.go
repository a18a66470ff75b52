package config

import (
	"slices"
	"strings"
	"testing"
)

func TestAdditionsCanBeDisabled(t *testing.T) {
	cases := map[string][]Addition{
		"{}":                               nil,
		"{stock: false, disable: []}":      nil,
		"{stock: true}":                    Additions(),
		"{stock: true, disable: [detour]}": Additions(),
		"{disable: [detour, earlyElection, detour]}": {EarlyElection, Detour},
	}
	for _, a := range Additions() {
		cases["{disable: ["+string(a)+"]}"] = []Addition{a}
	}
	for text, want := range cases {
		c := parsed(t, example+"etcd: "+text)
		if got := c.Etcd.Disabled(); !slices.Equal(got, want) {
			t.Errorf("%s: %v are off, want %v", text, got, want)
		}
		out := written(t, Marshal, c)
		// Older releases refuse fields that they do not know.
		if want == nil && (strings.Contains(out, "stock") || strings.Contains(out, "disable")) {
			t.Errorf("%s is written as %s", text, out)
		}
	}
}

func TestAnUnknownAdditionIsRefused(t *testing.T) {
	for name, want := range map[string]string{
		"stand-in": "did you mean standIn?", "repeatedWrites": "did you mean repeatWrites?", "all": "etcd.stock: true",
	} {
		refused(t, example+"etcd: {disable: [detour, "+name+"]}", want, "etcd.disable[1]")
	}
}
