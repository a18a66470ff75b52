package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/addons/manifest"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/helm"
	"github.com/hactl/hactl/internal/ops/addon"
)

// Addons are the user's add-ons in cluster.yaml.
type Addons struct {
	TakeOver, Recreate []string      // the names of the add-ons that may do so
	Timeout            time.Duration // for each review, and each wait

	// Incomplete says that the file is a master's or a backup's, and so lacks entries that the user still has.
	Incomplete bool

	dir     string // of cluster.yaml
	own     []*ownAddon
	builtIn []string // the APIs that built-in add-ons bring
}

// ownAddon is an entry of Addons.
type ownAddon struct {
	addon.Request
	release   *helm.Spec     // with helm:
	chart     *renderedChart // with chart:, as it was last rendered
	warnings  []string       // helm's, about that rendering
	defines   []string       // the APIs of its CRDs
	first     []string       // those in a chart's crds, which Helm would install before it renders the rest
	creations []addon.Change // what the add-on creates in a new cluster
}

// ReadAddons reads and checks the manifests of c's add-ons, and finds their charts. Relative paths begin at dir.
func ReadAddons(c *config.Cluster, dir string) (all Addons, err error) {
	all.dir = dir
	for _, entry := range c.Addons.Own {
		o, err := readAddon(entry, dir)
		if err != nil {
			return all, fmt.Errorf("addons.%s: %w", entry.Name, err)
		}
		all.own = append(all.own, o)
	}
	if slices.ContainsFunc(all.own, func(o *ownAddon) bool { return o.chart != nil || o.release != nil }) {
		for _, name := range c.Addons.Enabled() {
			objects, _ := builtin.Render(name, c) // the masters' checks report a fault
			for _, object := range objects {
				all.builtIn = append(all.builtIn, definedAPIs(object)...)
			}
		}
	}
	return all, nil
}

// CheckAddons returns a fault for each add-on that ReadAddons would refuse.
func CheckAddons(c *config.Cluster, dir string) (faults []*config.FieldError) {
	for _, entry := range c.Addons.Own {
		if _, err := readAddon(entry, dir); err != nil {
			faults = append(faults, &config.FieldError{Path: "addons." + entry.Name, Err: err})
		}
	}
	return faults
}

// traefiksChart matches the directory, the archive or the name of that chart.
var traefiksChart = regexp.MustCompile(`(^|/)traefik(/|-v?\d[^/]*\.tgz|[:@][^/]+)?$`)

const secondTraefik = "the built-in ingress is Traefik, too, so both would claim its CRDs and its IngressClass: set addons.ingress.enabled: false"

// AddonWarnings names the entries whose chart may not be the chart that the user expects, or collides with the built-in ingress.
func AddonWarnings(c *config.Cluster, dir string) (warnings []*config.FieldError) {
	for _, entry := range c.Addons.Own {
		if doubt := doubtOfChart(cmp.Or(entry.Helm, entry.Chart), entry.Version, dir); doubt != "" {
			warnings = append(warnings, &config.FieldError{Path: "addons." + entry.Name, Err: errors.New(doubt)})
		}
		if c.Addons.Ingress.Enabled && traefiksChart.MatchString(cmp.Or(entry.Helm, entry.Chart)) {
			warnings = append(warnings, &config.FieldError{Path: "addons." + entry.Name, Err: errors.New(secondTraefik)})
		}
	}
	return warnings
}

func readAddon(entry config.OwnAddon, dir string) (*ownAddon, error) {
	o := &ownAddon{Request: addon.Request{Name: entry.Name, Namespace: entry.Namespace}}
	if entry.Chart == "" && entry.Helm == "" {
		return o, o.readFiles(entry.Files, dir)
	}
	field := "chart"
	if entry.Helm != "" {
		field = "helm"
	}
	chart, err := findChart(field, cmp.Or(entry.Helm, entry.Chart), entry.Version, dir)
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("correct the entry; a relative path begins at %s", dir)
	}
	var values []string
	for _, file := range entry.Values {
		values = append(values, config.AtDesk(file, dir))
		if _, err := helm.ReadValues(config.AtDesk(file, dir)); err != nil {
			return nil, exitcode.Errorf(exitcode.Usage, "values: %w", err).WithHint("name a plain YAML file on this machine; a relative path begins at %s", dir)
		}
	}
	if entry.Helm != "" {
		o.release = &helm.Spec{
			ID: releaseOf(entry), Entry: entry.Name, Chart: chart, Version: entry.Version, Values: values, NoWait: !entry.Waits(), CRDs: entry.CRDs,
		}
		return o, nil
	}
	o.chart = &renderedChart{Name: entry.ReleaseName(), Namespace: entry.Namespace, Chart: chart, Version: entry.Version, Values: values}
	o.Passwords = o.chart.Passwords()
	return o, nil
}

// WrittenBy begins a cluster.yaml that hactl has written for a machine, or from a backup.
const WrittenBy = "# Written by hactl "

func (o *ownAddon) readFiles(files []string, dir string) error {
	paths := slices.Clone(files)
	for i, path := range paths {
		if !strings.Contains(path, "://") { // Read says that it fetches none
			paths[i] = config.AtDesk(path, dir)
		}
	}
	set, err := manifest.Read(paths, nil)
	if err != nil {
		return exitcode.Errorf(exitcode.Usage, "the manifests are refused:\n%w", err).
			WithHint("correct them; a relative path begins at %s, and a Helm chart needs helm: instead of files:", dir)
	}
	o.Renderings = [][]manifest.Source{set.Sources}
	return o.check()
}

// render renders all charts for a cluster with that version and those APIs.
func (a Addons) render(ctx context.Context, version string, apis []string) error {
	for _, o := range a.own {
		if err := a.renderOne(ctx, o, version, apis); err != nil {
			return err
		}
	}
	return nil
}

// renderOne renders a chart, unless that would repeat its last rendering. The chart also sees its own CRDs, and those
// of the add-ons before it, which the cluster may not have yet.
func (a Addons) renderOne(ctx context.Context, o *ownAddon, version string, apis []string) (err error) {
	if o.chart == nil {
		return nil
	}
	release := *o.chart
	release.Kubernetes, release.APIs = version, slices.Concat(apis, a.builtIn, o.first)
	for _, earlier := range a.own[:slices.Index(a.own, o)] {
		release.APIs = append(release.APIs, earlier.defines...)
	}
	slices.Sort(release.APIs)
	release.APIs = slices.Compact(release.APIs)
	if o.Renderings != nil && reflect.DeepEqual(release, *o.chart) {
		return nil
	}
	if o.Renderings, o.warnings, err = release.Render(ctx); err == nil {
		err = o.check()
	}
	if err != nil {
		o.Renderings = nil
		return fmt.Errorf("addons.%s: %w", o.Name, o.pointToHelm(err))
	}
	*o.chart = release
	return a.renderOne(ctx, o, version, apis) // only now are its own CRDs known
}

// check reads the manifests as a master will.
func (o *ownAddon) check() error {
	sets, err := o.Objects()
	if err != nil {
		return err
	}
	o.defines, o.creations = nil, nil
	for _, object := range sets[0].Objects {
		apis := definedAPIs(object.Unstructured)
		o.defines = append(o.defines, apis...)
		if strings.Contains(object.File, "/crds/") && !strings.Contains(object.File, "/templates/") {
			o.first = append(o.first, apis...)
		}
		o.creations = append(o.creations, addon.Change{Ref: addons.RefOf(object.Unstructured), Action: applier.Create})
	}
	return nil
}

func definedAPIs(crd *unstructured.Unstructured) (apis []string) {
	if crd.GetKind() != "CustomResourceDefinition" {
		return nil
	}
	group, _, _ := unstructured.NestedString(crd.Object, "spec", "group")
	kind, _, _ := unstructured.NestedString(crd.Object, "spec", "names", "kind")
	versions, _, _ := unstructured.NestedFieldNoCopy(crd.Object, "spec", "versions")
	list, _ := versions.([]any)
	for _, item := range list {
		if version, _ := item.(map[string]any); version["served"] == true {
			api := fmt.Sprintf("%s/%v", group, version["name"])
			apis = append(apis, api, api+"/"+kind)
		}
	}
	return apis
}
