package config

import (
	"reflect"
	"slices"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestDiscoveredMastersReplaceOnlyDiscovery(t *testing.T) {
	const head, discovery, own = "apiVersion: hactl/v1\nkind: Cluster\nname: prod\n", "discovery: {seeds: [192.0.2.1], expect: 1}\n", "masters: [{name: own, address: 192.0.2.9}]\n"
	found, listed := []Master{{Name: "007", Address: "192.0.2.1"}}, []Master{{Name: "own", Address: "192.0.2.9"}}
	for _, tc := range []struct {
		main, dropIn string
		want         []Master // nil: an error
	}{
		{discovery, "", found},
		{"", discovery, found},
		{own, "", listed},
		{discovery, "discovery:\n" + own, listed},
		{discovery, own, nil},
		{"", "", nil},
	} {
		for _, name := range []string{"a.yaml", "z.yaml"} {
			l := install(t, head+tc.main, map[string]string{name: tc.dropIn})
			must.Do(t, RecordDiscovered(l, found))
			c, err := Load(l)
			if (err != nil) != (tc.want == nil) || err == nil && (c.Discovery != nil || !reflect.DeepEqual(c.Masters, tc.want)) {
				t.Errorf("%+v, %s: %+v, %v", tc, name, c, err)
			}
		}
	}
}

func TestSeeds(t *testing.T) {
	d := &Discovery{Seeds: []string{"192.0.2.1:7946", "2001:db8::1", "[2001:db8::2]:7946", "m.example.com"}, Expect: 3}
	if got := d.Hosts(); !slices.Equal(got, []string{"192.0.2.1", "2001:db8::1", "2001:db8::2", "m.example.com"}) {
		t.Errorf("hosts %q", got)
	}
	if faults := (&Cluster{Discovery: d}).Unusable(); len(faults) != 1 || faults[0].Path != "discovery.seeds" {
		t.Errorf("more seeds than masters: %v", faults)
	}
}
