package identities

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/kube/protect"
	"github.com/hactl/hactl/test/must"
)

var link = regexp.MustCompile(`\[([^]]*)\]\([^)]*\)`)

// The page may admit more than the table proves, but it promises no refusal that the table lacks.
func TestThePageSaysWhatTheTableProves(t *testing.T) {
	page := must.Get(os.ReadFile("../../docs/security.md"))(t)
	_, section, _ := strings.Cut(string(page), "| whoever has | can | cannot |\n|---|---|---|\n")
	section, _, _ = strings.Cut(link.ReplaceAllString(section, "$1"), "\n\n")
	lines := strings.Split(section, "\n")
	if len(lines) != len(table) {
		t.Fatalf("the page has %d rows, and the table %d", len(lines), len(table))
	}
	for i, r := range table {
		cells := strings.Split(lines[i], "|")
		if len(cells) != 5 || strings.TrimSpace(cells[1]) != r.who {
			t.Errorf("want three cells about %q: %s", r.who, lines[i])
			continue
		}
		for _, cl := range r.can {
			if !strings.Contains(cells[2], cl.text) {
				t.Errorf("%s: the page does not say that it can %s", r.who, cl.text)
			}
		}
		var refused []string
		for _, cl := range r.cannot {
			refused = append(refused, cl.text)
		}
		if got, want := strings.TrimSpace(cells[3]), strings.Join(refused, "; "); got != want {
			t.Errorf("%s: the page says that it cannot %q, and the table proves %q", r.who, got, want)
		}
	}
}

// exists reports whether there is a function DIRECTORY.FUNCTION.
func exists(function string) bool {
	dir, name, _ := strings.Cut(function, ".")
	files, _ := filepath.Glob(filepath.Join("../..", dir, "*.go")) // the pattern is valid
	return slices.ContainsFunc(files, func(file string) bool {
		text, err := os.ReadFile(file)
		return err == nil && regexp.MustCompile(`\nfunc (\(.*\) )?`+name+`\(`).Match(text)
	})
}

func TestEveryClaimHasItsProof(t *testing.T) {
	for _, r := range table {
		claims := slices.Concat(r.can, r.cannot)
		if len(claims) == 0 {
			t.Errorf("%s: nothing is claimed", r.who)
		}
		for i, cl := range claims {
			for _, test := range cl.tests {
				if !exists(test) {
					t.Errorf("%s: there is no %s", r.who, test)
				}
			}
			hasMutant := cl.mutant != nil || cl.tries == nil && cl.mutantIn != "" && exists(cl.mutantIn)
			if cl.tries == nil && len(cl.tests) == 0 || i >= len(r.can) && !hasMutant {
				t.Errorf("%s: %q lacks a proof or a mutant", r.who, cl.text)
			}
		}
	}
}

func TestEveryConfigMapOfHactlIsProtected(t *testing.T) {
	c := must.Get(config.Parse("cluster.yaml", []byte(anyCluster)))(t)
	all := [][2]string{{"kube-system", joining.ConfigMap}, {"kube-system", joining.KubeletConfig}}
	for _, name := range builtin.Names() {
		objects := must.Get(builtin.Render(name, c))(t)
		for _, o := range objects {
			if o.GetKind() == "ConfigMap" {
				all = append(all, [2]string{o.GetNamespace(), o.GetName()})
			}
		}
	}
	for _, m := range all {
		if !slices.Contains(protect.ConfigMaps()[m[0]], m[1]) {
			t.Errorf("%s/%s is not in protect.ConfigMaps", m[0], m[1])
		}
	}
}
