package apply

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/addons/manifest"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/desk/helm"
)

// renderedChart is a chart with all that its rendering depends on. The user's own helm renders it, without access to a cluster.
type renderedChart struct {
	Name, Namespace string
	Chart, Version  string   // an absolute path; or what helm downloads, and its version
	Values          []string // files
	Kubernetes      string   // the cluster's version
	APIs            []string // the cluster's, as GROUP/VERSION and GROUP/VERSION/KIND
}

// Render returns the manifests with the chart's CRDs and without its tests: once if a second rendering is the same,
// and otherwise three times, which shows what the chart generates. It also returns helm's warnings.
func (r renderedChart) Render(ctx context.Context) (renderings [][]manifest.Source, warnings []string, err error) {
	path := r.Chart
	if !filepath.IsAbs(path) {
		dir, err := os.MkdirTemp("", "hactl-chart-")
		if err != nil {
			return nil, nil, err
		}
		defer os.RemoveAll(dir)
		if path, err = helm.Archive(ctx, r.Chart, r.Version, dir); err != nil {
			return nil, nil, err
		}
	}
	for range 3 {
		var out []byte
		if out, warnings, err = r.template(ctx, path); err != nil {
			return nil, nil, err
		}
		renderings = append(renderings, helmSources(out, r.Chart))
		if len(renderings) == 2 && reflect.DeepEqual(renderings[0], renderings[1]) {
			return renderings[:1], warnings, nil
		}
		if len(renderings) == 1 { // so that a time in whole seconds differs, too
			sleep.For(ctx, time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
		}
	}
	return renderings, warnings, nil
}

func (r renderedChart) template(ctx context.Context, path string) (out []byte, warnings []string, err error) {
	args := []string{"template", "--include-crds", "--skip-tests", "--namespace=" + cmp.Or(r.Namespace, "default"), "--kube-version=" + r.Kubernetes}
	for _, api := range r.APIs {
		args = append(args, "--api-versions="+api)
	}
	args = append(args, helm.ValuesFlags(r.Values)...)
	return helm.Run(ctx, nil, append(args, "--", r.Name, path)...)
}

const (
	useHelm      = "for a real release, write helm: instead of chart:"
	onlyRendered = " is only rendered: lookup finds nothing, the chart may see APIs that the cluster lacks, " +
		"and install and upgrade hooks both run whenever they change; " + useHelm
)

// limitsOfRendering pairs words of an error with what may be its cause.
var limitsOfRendering = [][2]string{
	{"execution error at", "lookup finds nothing"},
	{"nil pointer evaluating", "lookup finds nothing"},
	{"is defined differently", "an object cannot also be a hook"},
	{"is also defined", "an object cannot also be a hook"},
	{"it belongs to add-on", "two charts cannot share a CRD, whereas a release skips one that exists"},
	{"is its CRD missing", "a chart also sees APIs that Kubernetes has removed"},
	{"each time it is rendered", "hactl must tell generated values from others"},
	{"which value it had", "hactl must tell generated values from others"},
}

// pointToHelm explains an error that a release might not have had.
func (o *ownAddon) pointToHelm(err error) error {
	for _, limit := range limitsOfRendering {
		if o.chart != nil && err != nil && strings.Contains(err.Error(), limit[0]) {
			return fmt.Errorf("%w\nWith chart:, %s; %s", err, limit[1], useHelm)
		}
	}
	return err
}

var sourceLine = regexp.MustCompile(`(?m)^---\r?\n# Source: (.*)\n`)

// helmSources splits helm's output, so that faults name the template from which an object comes.
func helmSources(out []byte, chart string) []manifest.Source {
	if !bytes.HasPrefix(out, []byte("---")) { // some versions print what the registry has said
		_, out, _ = bytes.Cut(out, []byte("\n---"))
		out = append([]byte("---"), out...)
	}
	all, begin := []manifest.Source{{Name: chart + " as rendered"}}, 0
	for _, m := range sourceLine.FindAllSubmatchIndex(out, -1) {
		all[len(all)-1].Text, begin = out[begin:m[0]], m[1]
		all = append(all, manifest.Source{Name: string(out[m[2]:m[3]]) + " as rendered"})
	}
	all[len(all)-1].Text = out[begin:]
	return all
}

// Passwords returns the user's values whose keys have "pass" in them.
func (r renderedChart) Passwords() (all []string) {
	var walk func(key string, value any)
	walk = func(key string, value any) {
		switch v := value.(type) {
		case map[string]any:
			for key, below := range v {
				walk(key, below)
			}
		case []any:
			for _, item := range v {
				walk(key, item)
			}
		case string:
			if strings.Contains(strings.ToLower(key), "pass") {
				all = append(all, v)
			}
		}
	}
	for _, file := range r.Values {
		docs, _ := helm.ReadValues(file) // it was read a moment ago
		for _, values := range docs {
			walk("", values)
		}
	}
	slices.Sort(all)
	return all
}
