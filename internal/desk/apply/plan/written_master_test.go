package plan

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

// An administrator has copied the whole file to the masters.
func TestOwnAddonsInAMastersFileAreNoChange(t *testing.T) {
	text := strings.Replace(strings.Replace(file, "hactl/v1", "hactl/v1alpha1", 1), "name: prod,", "name: prod, addons: {shop: {files: [shop.yaml]}},", 1)
	w := running(t)
	w.Cluster = must.Get(config.Parse("cluster.yaml", []byte(text)))(t)
	w.change(func(f *Facts) { f.Config = w.Cluster }, "m1", "m2", "m3")
	if p := must.Get(Make(*w))(t); outline(p) != "" || len(p.Changes) > 0 {
		t.Errorf("%s; %+v", outline(p), p.Changes)
	}
}
