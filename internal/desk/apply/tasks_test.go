package apply

import (
	"io"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
)

func TestTheWarningsOfAnImportReachTheDesk(t *testing.T) {
	const line = "warning: images.tar: no pod can use the image"
	var progress strings.Builder
	m := machine{answers(func(c remote.Command) string {
		if c.Stderr != nil {
			io.WriteString(c.Stderr, line)
		}
		return ""
	}), &progress}
	if err := m.importImages(t.Context(), []plan.File{{Path: "images.tar"}}); err != nil || kindOf(progress.String(), routine) != warning {
		t.Errorf("%v; the progress is %q", err, &progress)
	}
}
