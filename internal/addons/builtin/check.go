package builtin

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/config"
)

// Check returns the faults that keep add-ons from being rendered, applied or started, and warnings of settings
// that would not do what they say. It includes disabled add-ons with patches, which hactl addon enable would apply.
func Check(c *config.Cluster) (faults, warnings []*config.FieldError) {
	var f findings
	for _, name := range Names() {
		if a := c.Addons.ByName(name); a.Enabled || len(a.Patches) > 0 {
			f.addon(c, name)
		}
	}
	f.optional(c.Addons)
	return f.faults, f.warnings
}

type findings struct{ faults, warnings []*config.FieldError }

func (f *findings) fault(path, format string, args ...any) {
	f.faults = append(f.faults, &config.FieldError{Path: path, Err: fmt.Errorf(format, args...)})
}

func (f *findings) warn(path, format string, args ...any) {
	f.warnings = append(f.warnings, &config.FieldError{Path: path, Err: fmt.Errorf(format, args...)})
}

func (f *findings) addon(c *config.Cluster, name string) {
	objects, err := Render(name, c)
	if found := config.FieldErrors(err); len(found) > 0 {
		f.faults = append(f.faults, found...)
		return
	} else if err != nil {
		f.fault("addons."+name, "%w", err)
		return
	}
	before, _ := unpatched(name, c) // Render has made them, in the same order
	var corefile string
	var ownImage bool
	for i, o := range objects {
		if i == indexOf(objects, nodeDNS) { // its pod was examined in the Deployment
			if len(f.faults) == 0 {
				f.object(c, name, before[i], o, objects)
			}
			continue
		}
		if !reflect.DeepEqual(o, before[i]) {
			f.object(c, name, before[i], o, objects)
		}
		if text, found, _ := unstructured.NestedString(o.Object, "data", "Corefile"); found {
			corefile = text
		}
		was, _ := podOf(before[i])
		is, _ := podOf(o)
		ownImage = ownImage || !slices.EqualFunc(was.Containers, is.Containers, func(a, b corev1.Container) bool { return a.Image == b.Image })
	}
	if name == config.AddonDNS {
		f.dns(c, corefile, ownImage)
		if indexOf(objects, nodeDNS) < 0 && slices.ContainsFunc(c.Addons.DNS.Patches, func(p config.Patch) bool { return p.Target == nodeDNS }) {
			f.warn("addons.dns.patches", "those of the DaemonSet %s have no effect, because CoreDNS does not run on every node", nodeDNS.Name)
		}
		if why := whyNotOnEveryNode(objects[indexOf(objects, dnsServers)]); why != "" && wantsNodeDNS(c) {
			f.warn("addons.dns.patches", "with %s, CoreDNS cannot run on every node, so lookups can fail for some seconds when a node is lost", why)
		}
	}
	if len(c.Addons.ByName(name).Patches) > 0 {
		f.overridden(c, name, before, objects)
	}
	node := map[string]string{config.AddonLogging: c.Addons.Logging.Storage.Node, config.AddonMonitoring: c.Addons.Monitoring.Storage.Node}[name]
	if _, isMaster := c.MasterByName(node); isMaster && !c.MastersAreNodes() {
		f.warn("addons."+name+".storage.node", "master %s is no node, so the pod would stay Pending: name a worker, or set mastersAsNodes", node)
	}
}

// resets has, for the settings that a patch can replace, a function that unsets them.
var resets = map[string]func(*config.Addons){
	"dns.replicas":                 func(a *config.Addons) { a.DNS.Replicas = 0 },
	"dns.forward":                  func(a *config.Addons) { a.DNS.Forward = nil },
	"dns.plugins":                  func(a *config.Addons) { a.DNS.Plugins = "" },
	"dns.servers":                  func(a *config.Addons) { a.DNS.Servers = "" },
	"logging.elasticsearch.index":  func(a *config.Addons) { a.Logging.Elasticsearch.Index = "" },
	"logging.storage.retention":    func(a *config.Addons) { a.Logging.Storage.Retention = 0 },
	"monitoring.alertmanagers":     func(a *config.Addons) { a.Monitoring.Alertmanagers = nil },
	"monitoring.storage.retention": func(a *config.Addons) { a.Monitoring.Storage.Retention = 0 },
	"storage.path":                 func(a *config.Addons) { a.Storage.Path = "" },
}

// overridden warns of each setting that changes the objects before the patches, but not after them.
func (f *findings) overridden(c *config.Cluster, name string, before, after []*unstructured.Unstructured) {
	for _, setting := range slices.Sorted(maps.Keys(resets)) {
		if !strings.HasPrefix(setting, name+".") {
			continue
		}
		without := *c
		resets[setting](&without.Addons)
		plain, _ := unpatched(name, &without) // if either fails, the setting matters
		patched, _ := Render(name, &without)
		if !reflect.DeepEqual(plain, before) && reflect.DeepEqual(patched, after) {
			f.warn("addons."+setting, "has no effect, because a patch replaces it: remove one of the two")
		}
	}
}

// object examines what patches have made of an object, one of all.
func (f *findings) object(c *config.Cluster, addon string, before, o *unstructured.Unstructured, all []*unstructured.Unstructured) {
	path, merged := "addons."+addon+".patches", false
	for i, p := range c.Addons.ByName(addon).Patches {
		if p.Target.Kind == o.GetKind() && p.Target.Name == o.GetName() {
			path, merged = fmt.Sprintf("addons.%s.patches[%d].patch", addon, i), merged || replacesArgs(p.Patch)
		}
	}
	if why := invalid(o); why != "" {
		f.fault(path, "does not leave a valid %s: %s", o.GetKind(), why)
	}
	f.chosenAddresses(c, path, o)
	f.flannelRanges(c, path, before, o)
	f.proxyRanges(c, path, o)
	files, _, _ := unstructured.NestedStringMap(o.Object, "data")
	for _, key := range slices.Sorted(maps.Keys(files)) {
		_, had, _ := unstructured.NestedString(before.Object, "data", key)
		if had && strings.HasSuffix(key, ".json") && !json.Valid([]byte(files[key])) {
			f.fault(path, "%s is no longer valid JSON", key)
		}
		if text, _ := toJSON(all); !had && strings.Count(text, key) == 1 && !strings.Contains(text, "import ") {
			known, _, _ := unstructured.NestedStringMap(before.Object, "data")
			f.warn(path, "adds the file %s, which nothing names; the add-on reads %s", key, strings.Join(slices.Sorted(maps.Keys(known)), ", "))
		}
	}
	was, _ := podOf(before)
	is, _ := podOf(o)
	for _, old := range was.Containers {
		i := slices.IndexFunc(is.Containers, func(c corev1.Container) bool { return c.Name == old.Name })
		lost := slices.DeleteFunc(old.Args, func(arg string) bool {
			flag, _, _ := strings.Cut(arg, "=")
			isFlag := func(a string) bool { return a == flag || strings.HasPrefix(a, flag+"=") }
			return i < 0 || !strings.HasPrefix(flag, "-") || slices.ContainsFunc(is.Containers[i].Args, isFlag)
		})
		if merged && len(lost) > 0 {
			f.warn(path, "replaces all args of %s, which loses %s; to add one, write [{op: add, path: /spec/template/spec/containers/%d/args/-, value: …}]",
				old.Name, strings.Join(lost, " "), i)
		}
	}
}

// invalid returns why the API server would refuse a workload, as far as patches commonly cause that; empty: no
// reason is known.
func invalid(o *unstructured.Unstructured) string {
	var w appsv1.Deployment // a DaemonSet has the same fields
	if runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &w) != nil || o.GetAPIVersion() != "apps/v1" {
		return ""
	}
	pod := w.Spec.Template.Spec
	switch selector, err := metav1.LabelSelectorAsSelector(w.Spec.Selector); {
	case err != nil || !selector.Matches(labels.Set(w.Spec.Template.Labels)):
		return "its selector does not match the labels of its pods"
	case w.Spec.Replicas != nil && *w.Spec.Replicas < 0:
		return "replicas is negative"
	case w.Spec.Strategy.Type == appsv1.RecreateDeploymentStrategyType && w.Spec.Strategy.RollingUpdate != nil:
		return "the strategy Recreate needs rollingUpdate: null"
	}
	for _, v := range pod.Volumes {
		if choices(v.VolumeSource) > 1 {
			return fmt.Sprintf("volume %s has two sources: set the former one to null", v.Name)
		}
	}
	for _, c := range slices.Concat(pod.InitContainers, pod.Containers) {
		if why := invalidContainer(c, pod.Volumes); why != "" {
			return fmt.Sprintf("container %s %s", c.Name, why)
		}
	}
	return ""
}

func invalidContainer(c corev1.Container, volumes []corev1.Volume) string {
	for _, name := range slices.Sorted(maps.Keys(c.Resources.Limits)) {
		if limit, request := c.Resources.Limits[name], c.Resources.Requests[name]; request.Cmp(limit) > 0 {
			return fmt.Sprintf("requests %s of %s, more than its limit of %s: lower the request too", &request, name, &limit)
		}
	}
	for _, m := range c.VolumeMounts {
		if !slices.ContainsFunc(volumes, func(v corev1.Volume) bool { return v.Name == m.Name }) {
			return fmt.Sprintf("mounts the volume %q, which the pod lacks", m.Name)
		}
	}
	for _, e := range c.Env {
		if e.Value != "" && e.ValueFrom != nil {
			return fmt.Sprintf("has both value and valueFrom for %s: set the former one to null", e.Name)
		}
	}
	for _, p := range []*corev1.Probe{c.LivenessProbe, c.ReadinessProbe, c.StartupProbe} {
		if p != nil && choices(p.ProbeHandler) != 1 {
			return "has a probe without exactly one of exec, grpc, httpGet and tcpSocket: set the others to null"
		}
	}
	return ""
}

// choices counts the fields that are set in a struct of which Kubernetes allows only one.
func choices(union any) (n int) {
	for _, field := range reflect.ValueOf(union).Fields() {
		if !field.IsZero() {
			n++
		}
	}
	return n
}

// replacesArgs reports whether a patch sets a whole list of args. Even a strategic merge patch does not merge those.
func replacesArgs(patch string) bool {
	type operation struct{ Op, Path string }
	var operations []operation
	_ = yaml.Unmarshal([]byte(patch), &operations) // a strategic merge patch is no list
	if slices.ContainsFunc(operations, func(o operation) bool {
		sets := o.Op == "add" || o.Op == "replace"
		return sets && strings.HasSuffix(o.Path, "/args")
	}) {
		return true
	}
	objects, _ := decode(strings.NewReader(patch)) // a JSON patch is no mapping
	return slices.ContainsFunc(objects, func(o *unstructured.Unstructured) bool {
		pod, _ := podOf(o)
		return slices.ContainsFunc(pod.Containers, func(c corev1.Container) bool { return c.Args != nil })
	})
}
