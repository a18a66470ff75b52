package drain

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestOnlyVolumesOfOneNodeCannotMove(t *testing.T) {
	term := func(kind, key, operator, values string) string {
		return fmt.Sprintf(`{%q: [{"key": %q, "operator": %q, "values": [%s]}]}`, kind, key, operator, values)
	}
	host := func(values string) string { return term("matchExpressions", "kubernetes.io/hostname", "In", values) }
	for _, c := range []struct {
		terms, phase string
		stays        bool
	}{
		{host(`"w1"`), "Bound", true},
		{term("matchFields", "metadata.name", "In", `"w1"`), "Bound", true},
		{host(`"w1"`), "Released", false},
		{host(`"w2"`), "Bound", false},
		{host(`"w1", "w2"`), "Bound", false},
		{host(`"w1"`) + "," + host(`"w2"`), "Bound", false},
		{term("matchExpressions", "kubernetes.io/hostname", "NotIn", `"w1"`), "Bound", false},
		{term("matchExpressions", "topology.kubernetes.io/zone", "In", `"w1"`), "Bound", false},
		{"", "Bound", false},
	} {
		var v Volume
		must.Do(t, json.Unmarshal(fmt.Appendf(nil, `{"spec": {"claimRef": {"namespace": "shop", "name": "db"},
			"nodeAffinity": {"required": {"nodeSelectorTerms": [%s]}}}, "status": {"phase": %q}}`, c.terms, c.phase), &v))
		if got := ClaimsOn([]Volume{v, {}}, "w1"); (fmt.Sprint(got) == "[shop/db]") != c.stays {
			t.Errorf("%s, %s: %q", c.terms, c.phase, got)
		}
	}
}
