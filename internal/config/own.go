package config

import (
	"cmp"
	"errors"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"k8s.io/apimachinery/pkg/util/validation"
)

// OwnAddon is a user's add-on. Only hactl apply reads it, on the administrator's machine, where relative paths
// begin at the directory of cluster.yaml.
type OwnAddon struct {
	Name      string   `yaml:"-"`
	Files     []string `yaml:"files"`     // manifests, or directories of them
	Helm      string   `yaml:"helm"`      // the chart of a Helm release: a path, or what helm downloads
	Chart     string   `yaml:"chart"`     // the same for a chart that is only rendered
	Version   string   `yaml:"version"`   // of either
	Values    []string `yaml:"values"`    // files for either; later ones win
	Namespace string   `yaml:"namespace"` // for objects that name none, and created if it is missing; empty: default
	Release   string   `yaml:"release"`   // of either; empty: Name
	Wait      *bool    `yaml:"wait"`      // for a Helm release's objects to be ready; nil: true
	CRDs      string   `yaml:"crds"`      // what happens to a Helm release's crds directory; empty: CreateCRDs
}

// The values of OwnAddon.CRDs.
const (
	CreateCRDs = "create" // those that the cluster lacks
	UpdateCRDs = "update" // and replace those that differ
	SkipCRDs   = "skip"
)

// ReleaseName returns the name that the chart is given.
func (a OwnAddon) ReleaseName() string { return cmp.Or(a.Release, a.Name) }

// Waits reports whether hactl apply waits for a Helm release's objects.
func (a OwnAddon) Waits() bool { return a.Wait == nil || *a.Wait }

// foreignAddonField returns what to write for a field of helmfile, Flux or helm's command line; empty: it is none.
func foreignAddonField(name string) string {
	switch strings.ToLower(name) {
	case "set":
		return "put the values into a file, and write values: [FILE]"
	case "repo":
		return "run helm repo add, and write helm: REPO/NAME"
	case "name", "releasename":
		return "write release: NAME"
	case "disablewait", "nowait":
		return "write wait: false"
	case "skipcrds", "skip-crds":
		return "write crds: skip"
	}
	return ""
}

// sourceOf returns the field that makes an entry of addons one of the user's own; empty: it has none.
func sourceOf(entry *yaml.Node) string {
	for _, field := range []string{"files", "helm", "chart"} {
		if valueOf(entry, field) != nil {
			return field
		}
	}
	return ""
}

// ownAddon decodes an entry of addons that is none of builtIn. It reports false for what is rather a misspelt
// built-in add-on.
func (d *decoder) ownAddon(key, val *yaml.Node, a *Addons, builtIn []string, path string) bool {
	i := slices.IndexFunc(a.Own, func(o OwnAddon) bool { return o.Name == key.Value })
	switch {
	case i >= 0 && val.ShortTag() == "!!null": // a drop-in takes it out
		a.Own = slices.Delete(a.Own, i, i+1)
		return true
	case i >= 0:
	case nearest(key.Value, builtIn) != "" && sourceOf(val) == "":
		return false
	case val.Kind != yaml.MappingNode && val.ShortTag() != "!!null" && len(placesOf(path)) > 0:
		d.fault(key, path, "", errors.New("unknown field; indent it below the name of its add-on"))
		return true
	case val.Kind != yaml.MappingNode, valueOf(val, "enabled") != nil && len(val.Content) == 2:
		d.fault(key, path, "", errors.New("unknown field; built in are "+strings.Join(builtIn, ", ")+
			"; for an add-on of your own, write {files: [PATH]} or {helm: CHART}"))
		return true
	default:
		i, a.Own = len(a.Own), append(a.Own, OwnAddon{Name: key.Value})
	}
	d.value(val, reflect.ValueOf(&a.Own[i]).Elem(), reflect.ValueOf(OwnAddon{}), path)
	return true
}

const (
	maxReleaseName = 53 // Helm's limit
	valuesFiles    = "the path of a file with the values, or a list of such paths"
)

// isNoPath reports whether a text is empty, or is YAML itself.
func isNoPath(text string) bool {
	return text == "" || strings.Contains(text, "\n") || strings.Contains(text, ": ")
}

func (k *checker) ownAddons(all []OwnAddon) {
	for i, a := range all {
		path := "addons." + a.Name
		k.label(path, a.Name, "the add-on's name")
		switch chart := a.Helm + a.Chart; {
		case len(a.Files) == 0 && chart == "":
			k.bad(path, "", "an add-on of your own needs files or a chart: write {files: [PATH]} or {helm: CHART}")
		case len(a.Files) > 0 && a.Chart != "":
			k.bad(path+".chart", a.Chart, "an add-on has files or a chart, not both: make it two")
		case a.Helm != "" && len(a.Files) > 0, a.Helm != "" && a.Chart != "":
			k.bad(path+".helm", "", "an add-on has only one of helm, files and chart")
		case a.Helm != "":
			k.helmRelease(path, a, all[:i])
		case a.Wait != nil:
			k.bad(path+".wait", "", "only a release has this field: write helm: CHART, or leave it out")
		case a.CRDs != "":
			k.bad(path+".crds", "", "only a release has this field: write helm: CHART, or leave it out")
		case chart == "" && a.Release != "":
			k.bad(path+".release", a.Release, "only a chart has a release")
		case chart == "" && len(a.Values) > 0:
			k.bad(path+".values", "", "only a chart has values")
		case chart == "" && a.Version != "":
			k.bad(path+".version", a.Version, "only a chart has a version")
		}
		if slices.ContainsFunc(a.Values, isNoPath) { // it may have a password, so it is not quoted
			k.bad(path+".values", "", "must be "+valuesFiles)
		}
		if slices.Contains(a.Files, "") {
			k.bad(path+".files", "", "has an empty path")
		}
		if a.Release != "" && len(validation.IsDNS1123Subdomain(a.Release)) > 0 {
			k.bad(path+".release", a.Release, "must be a name of lower-case letters, digits, and inner dashes or dots; its namespace goes into namespace")
		}
		if a.Namespace != "" {
			k.label(path+".namespace", a.Namespace, "")
		}
	}
}

func (k *checker) helmRelease(path string, a OwnAddon, earlier []OwnAddon) {
	if len(a.ReleaseName()) > maxReleaseName {
		k.bad(path, "", "the name of a Helm release has at most %d characters: write a shorter one as release: NAME", maxReleaseName)
	}
	if !slices.Contains([]string{"", CreateCRDs, UpdateCRDs, SkipCRDs}, a.CRDs) {
		k.bad(path+".crds", a.CRDs, "must be create, update or skip")
	}
	for _, other := range earlier {
		if other.Helm != "" && other.ReleaseName() == a.ReleaseName() && cmp.Or(other.Namespace, "default") == cmp.Or(a.Namespace, "default") {
			k.bad(path, "", "addons.%s is the same release, %s: give one of them another release or namespace", other.Name, a.ReleaseName())
		}
	}
}
