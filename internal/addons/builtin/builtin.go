package builtin

import (
	"bufio"
	"bytes"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/template"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/hactl/hactl/internal/config"
)

//go:embed manifests
var manifests embed.FS

// values has, for each add-on, the function that returns the data of its manifest.
var values = map[string]func(*config.Cluster) (any, error){
	config.AddonKubeProxy:  kubeProxy,
	config.AddonNetwork:    network,
	config.AddonDNS:        dns,
	config.AddonMetrics:    metrics,
	config.AddonLogging:    logging,
	config.AddonMonitoring: prometheus,

	config.AddonStorage:      storage,
	config.AddonLoadBalancer: loadBalancer,
	config.AddonIngress:      ingress,
}

// Names returns the names of the built-in add-ons, each after those that it needs.
func Names() []string {
	return slices.DeleteFunc(config.AddonNames(), func(name string) bool { return values[name] == nil })
}

// Render returns the objects of an add-on for a valid configuration, with its patches applied,
// whether or not it is enabled. A faulty patch is a *config.FieldError.
func Render(name string, c *config.Cluster) ([]*unstructured.Unstructured, error) {
	objects, err := unpatched(name, c)
	if err != nil {
		return nil, err
	}
	var faults []error
	patchAll := func(ofNodeDNS bool) {
		for i, p := range c.Addons.ByName(name).Patches {
			if (p.Target == nodeDNS) != ofNodeDNS {
				continue
			}
			if field, err := patch(objects, p); err != nil {
				faults = append(faults, &config.FieldError{Path: fmt.Sprintf("addons.%s.patches[%d].%s", name, i, field), Err: err})
			}
		}
	}
	before := slices.Clone(objects)
	patchAll(false)
	if objects, err = completeNodeDNS(before, objects); err != nil {
		return nil, err
	}
	if name != config.AddonDNS || indexOf(objects, nodeDNS) >= 0 { // its patches must not keep anybody from turning it off
		patchAll(true)
	}
	if len(faults) > 0 {
		return nil, errors.Join(faults...)
	}
	if name == config.AddonMetrics {
		keepOwnCertificate(objects)
	}
	return objects, addChecksums(objects)
}

// Images returns the images that the named add-ons run, sorted. Patches count.
func Images(c *config.Cluster, names ...string) ([]string, error) {
	var images []string
	for _, name := range names {
		objects, err := Render(name, c)
		if err != nil {
			return nil, err
		}
		for _, o := range objects {
			pod, err := podOf(o)
			if err != nil {
				return nil, err
			}
			helper, err := helperOf(o)
			if err != nil {
				return nil, err
			}
			for _, container := range slices.Concat(pod.InitContainers, pod.Containers, helper.Containers) {
				images = append(images, container.Image)
			}
		}
	}
	slices.Sort(images)
	return slices.Compact(images), nil
}

// unpatched executes the add-on's manifest.
func unpatched(name string, c *config.Cluster) ([]*unstructured.Unstructured, error) {
	if values[name] == nil {
		return nil, fmt.Errorf("%q is not a built-in add-on; those are %s", name, strings.Join(Names(), ", "))
	}
	data, err := values[name](c)
	if err != nil {
		return nil, err
	}
	t, err := template.New(name+".yaml").Option("missingkey=error").Funcs(template.FuncMap{"json": toJSON}).
		ParseFS(manifests, "manifests/common.yaml", "manifests/telemetry.yaml", "manifests/optional.yaml", "manifests/"+name+".yaml")
	if err != nil {
		return nil, err
	}
	var text bytes.Buffer
	if err := t.Execute(&text, data); err != nil {
		return nil, err
	}
	objects, err := decode(&text)
	if err != nil {
		return nil, fmt.Errorf("manifest of %s: %w", name, err)
	}
	defined, err := definitions(name, c)
	return append(objects, defined...), err
}

// toJSON returns v as one line, which is also YAML.
func toJSON(v any) (string, error) {
	text, err := json.Marshal(v)
	return string(text), err
}

// decode reads YAML documents, and skips the empty ones.
func decode(r io.Reader) ([]*unstructured.Unstructured, error) {
	var objects []*unstructured.Unstructured
	for documents := yaml.NewYAMLReader(bufio.NewReader(r)); ; {
		text, err := documents.Read()
		if errors.Is(err, io.EOF) {
			return objects, nil
		}
		var o unstructured.Unstructured
		if err == nil {
			err = yaml.UnmarshalStrict(text, &o.Object)
		}
		if err != nil {
			return nil, err
		}
		if len(o.Object) > 0 {
			objects = append(objects, &o)
		}
	}
}
