package apply

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/addons/manifest"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
)

// helmRelease is a chart with all that its rendering depends on. The user's own helm renders it, without access to a cluster.
type helmRelease struct {
	Name, Namespace string
	Chart, Version  string   // a path; or what helm downloads, and its version
	Values          string   // a file; may be empty
	Kubernetes      string   // the cluster's version
	APIs            []string // the cluster's, as GROUP/VERSION and GROUP/VERSION/KIND
}

// Render returns the manifests with the chart's CRDs and without its tests: once if a second rendering is the same,
// and otherwise three times, which shows what the chart generates.
func (r helmRelease) Render(ctx context.Context) (renderings [][]manifest.Source, err error) {
	for range 3 {
		out, err := r.template(ctx)
		if err != nil {
			return nil, err
		}
		if renderings = append(renderings, helmSources(out, r.Chart)); len(renderings) == 2 && reflect.DeepEqual(renderings[0], renderings[1]) {
			return renderings[:1], nil
		}
		if len(renderings) == 1 { // so that a time in whole seconds differs, too
			sleep.For(ctx, time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
		}
	}
	return renderings, nil
}

func (r helmRelease) template(ctx context.Context) ([]byte, error) {
	args := []string{"template", "--include-crds", "--skip-tests", "--namespace=" + cmp.Or(r.Namespace, "default"), "--kube-version=" + r.Kubernetes}
	for _, api := range r.APIs {
		args = append(args, "--api-versions="+api)
	}
	if r.Values != "" { // helm reads this flag as CSV
		args = append(args, `--values="`+strings.ReplaceAll(r.Values, `"`, `""`)+`"`)
	}
	if r.Version != "" {
		args = append(args, "--version="+r.Version)
	}
	out, err := exec.CommandContext(ctx, "helm", append(args, "--", r.Name, r.Chart)...).Output()
	switch exit, failed := errors.AsType[*exec.ExitError](err); {
	case err != nil && ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case errors.Is(err, exec.ErrNotFound):
		return nil, exitcode.Errorf(exitcode.Usage, "a chart needs helm on this machine").WithHint("install Helm 3 or 4, so that helm is in PATH")
	case failed:
		return nil, exitcode.Errorf(exitcode.Usage, "helm template has failed:\n%s", cmp.Or(string(bytes.TrimSpace(exit.Stderr)), exit.Error()))
	}
	return out, err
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
func (r helmRelease) Passwords() (all []string) {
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
	var values any
	if text, err := os.ReadFile(r.Values); err == nil && yaml.Unmarshal(text, &values) == nil { // otherwise Render says what is wrong
		walk("", values)
	}
	slices.Sort(all)
	return all
}
