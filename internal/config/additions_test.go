package config

import (
	"reflect"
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
		c, err := Parse("example", []byte(example+"etcd: "+text))
		if err != nil {
			t.Fatal(err)
		}
		if got := c.Etcd.Disabled(); !slices.Equal(got, want) {
			t.Errorf("%s: %v are off, want %v", text, got, want)
		}
		written, err := Marshal(c)
		if err != nil {
			t.Fatal(err)
		}
		if again, err := Parse("written", written); err != nil || !reflect.DeepEqual(again, c) {
			t.Errorf("%s is written as %s (%v)", text, written, err)
		}
		// Older releases refuse fields that they do not know.
		if want == nil && (strings.Contains(string(written), "stock") || strings.Contains(string(written), "disable")) {
			t.Errorf("%s is written as %s", text, written)
		}
	}
}

func TestAnUnknownAdditionIsRefused(t *testing.T) {
	for name, want := range map[string]string{
		"stand-in": "did you mean standIn?", "repeatedWrites": "did you mean repeatWrites?", "all": "etcd.stock: true",
	} {
		_, err := Parse("example", []byte(example+"etcd: {disable: [detour, "+name+"]}"))
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "etcd.disable[1]") {
			t.Errorf("%s: got %v, want %q", name, err, want)
		}
	}
}
