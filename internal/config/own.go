package config

import (
	"errors"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// OwnAddon is a user's add-on. Only hactl apply reads it, on the administrator's machine, where relative paths
// begin at the directory of cluster.yaml.
type OwnAddon struct {
	Name      string   `yaml:"-"`
	Files     []string `yaml:"files"`     // manifests, or directories of them
	Chart     string   `yaml:"chart"`     // a path, or a chart that helm downloads
	Version   string   `yaml:"version"`   // of that chart
	Values    string   `yaml:"values"`    // a file for the chart
	Namespace string   `yaml:"namespace"` // for objects that name none, and created if it is missing; empty: default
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
	case nearest(key.Value, builtIn) != "" && valueOf(val, "files") == nil && valueOf(val, "chart") == nil:
		return false
	case val.Kind != yaml.MappingNode && val.ShortTag() != "!!null" && len(placesOf(path)) > 0:
		d.fault(key, path, "", errors.New("unknown field; indent it below the name of its add-on"))
		return true
	case val.Kind != yaml.MappingNode || valueOf(val, "enabled") != nil && len(val.Content) == 2:
		d.fault(key, path, "", errors.New("unknown field; built in are "+strings.Join(builtIn, ", ")+"; for an add-on of your own, write {files: [PATH]} or {chart: PATH}"))
		return true
	default:
		i, a.Own = len(a.Own), append(a.Own, OwnAddon{Name: key.Value})
	}
	d.value(val, reflect.ValueOf(&a.Own[i]).Elem(), reflect.ValueOf(OwnAddon{}), path)
	return true
}

func (k *checker) ownAddons(all []OwnAddon) {
	for _, a := range all {
		path := "addons." + a.Name
		k.label(path, a.Name, "the add-on's name")
		switch {
		case len(a.Files) == 0 && a.Chart == "":
			k.bad(path, "", "an add-on of your own needs files or a chart")
		case len(a.Files) > 0 && a.Chart != "":
			k.bad(path+".chart", a.Chart, "an add-on has files or a chart, not both: make it two")
		case a.Chart == "" && a.Values != "":
			k.bad(path+".values", a.Values, "only a chart has values")
		case a.Chart == "" && a.Version != "":
			k.bad(path+".version", a.Version, "only a chart has a version")
		}
		if slices.Contains(a.Files, "") {
			k.bad(path+".files", "", "has an empty path")
		}
		if a.Namespace != "" {
			k.label(path+".namespace", a.Namespace, "")
		}
	}
}
