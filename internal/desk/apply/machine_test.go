package apply

import (
	"encoding/base64"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/test/must"
)

func TestAFileThatArrivesInPartReplacesNothing(t *testing.T) {
	m, path := fakePrograms(t, nil), filepath.Join(t.TempDir(), "a dir", "it's $x")
	must.Do(t, m.put(t.Context(), path, "600", []byte("whole")))
	if _, err := m.call(t.Context(), strings.NewReader("ha"), "put", path, "600", "4"); err == nil {
		t.Error("no error")
	}
	left, _ := os.ReadDir(filepath.Dir(path))
	if text, _ := os.ReadFile(path); string(text) != "whole" || len(left) != 1 {
		t.Errorf("%q, %v", text, left)
	}
}

func TestASurveyIsWholeOrAnError(t *testing.T) {
	record := func(json string) string {
		return "etcd-intent.json " + base64.StdEncoding.EncodeToString([]byte(json)) + "\n"
	}
	member := record(`{"cluster": "prod", "member": "m1"}`)
	f, err := parseSurvey([]byte("arch aarch64\npackage-hactl 0.3.0~rc1-1\nrunning\n" + member + "end\n"))
	if err != nil || f.Role != plan.Master || !f.Current || f.Arch != "arm64" || f.Installed[plan.Hactl] != "v0.3.0-rc1" {
		t.Errorf("%+v, %v", f, err)
	}
	for _, said := range []string{"", member, record("{") + "end\n"} { // each would look like an empty machine
		if _, err := parseSurvey([]byte(said)); err == nil {
			t.Errorf("%q is accepted", said)
		}
	}
}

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
