package dashboard

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/status"
)

func TestAddonsAreShown(t *testing.T) {
	d, r := hostile(t), report(t, "healthy")
	d.latest = snapshot{report: r}
	if _, text := get(t, d, "localhost", "/"); strings.Contains(text, "Add-ons") {
		t.Error("a cluster without add-ons has their section")
	}
	r.Addons = []status.Addon{{Name: "dns", State: addons.Degraded, Objects: 6, Ready: 5, Message: evil}}
	status.Judge(r)
	_, text := get(t, d, "localhost", "/")
	for _, want := range []string{"an add-on does not", `<td class="bad">degraded`, "5 of 6", "<code>hactl addon ls dns</code>"} {
		if !strings.Contains(text, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
	if strings.Contains(text, "<script>alert") {
		t.Error("a message was not escaped")
	}
}
