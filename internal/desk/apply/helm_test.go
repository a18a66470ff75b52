package apply

import (
	"fmt"
	"strings"
	"testing"
)

func TestSourcesAreNamedAfterTheirTemplates(t *testing.T) {
	const manifests = "---\n# Source: db/crds/a.yaml\na: 1\n---\nb: 2\n---\n# Source: db/templates/c.yaml\nc: 3\n"
	for _, before := range []string{"", "Pulled: example.com/db:1_a\nexample.com/db:1_a contains an underscore.\n\n"} {
		var got string
		for _, s := range helmSources([]byte(before+manifests), "db") {
			got += fmt.Sprintf("%s=%s;", strings.TrimSuffix(s.Name, " as rendered"), s.Text)
		}
		if got != "db=;db/crds/a.yaml=a: 1\n---\nb: 2\n;db/templates/c.yaml=c: 3\n;" {
			t.Errorf("after %q: %q", before, got)
		}
	}
}
