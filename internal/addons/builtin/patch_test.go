package builtin

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
)

func patchOf(id, text string) config.Patch {
	kind, name, _ := strings.Cut(id, "/")
	return config.Patch{Target: config.PatchTarget{Kind: kind, Name: name}, Patch: text}
}

func TestPatchesApplyInOrder(t *testing.T) {
	c := cluster(t, "")
	c.Addons.Metrics.Patches = []config.Patch{
		patchOf("Deployment/metrics-server", "---\nspec: {template: {spec: {containers: [{name: metrics-server, resources: {limits: {memory: 1Gi}}}]}}}"),
		patchOf("Deployment/metrics-server", `[{"op": "add", "path": "/spec/template/spec/containers/0/args/-", "value": "--v=1"}]`),
		patchOf("Deployment/metrics-server", "- {op: replace, path: /spec/template/spec/containers/0/args/5, value: --v=2}"),
		patchOf("APIService/v1beta1.metrics.k8s.io", "spec: {insecureSkipTLSVerify: null, caBundle: Y2E=}"),
	}
	objects := rendered(t, config.AddonMetrics, c)
	containers := podIn(t, find(t, objects, "Deployment/metrics-server")).Containers
	if c := containers[0]; len(containers) != 1 || c.Resources.Limits.Memory().String() != "1Gi" || c.Resources.Requests.Memory().IsZero() || c.Args[5] != "--v=2" {
		t.Errorf("%+v", containers)
	}
	spec := find(t, objects, "APIService/v1beta1.metrics.k8s.io").Object["spec"].(map[string]any)
	if _, insecure := spec["insecureSkipTLSVerify"]; insecure || spec["caBundle"] != "Y2E=" || spec["versionPriority"] != int64(100) {
		t.Errorf("%v", spec)
	}
}

func TestMetricsServerIsVerifiedUnlessItHasAnotherCertificate(t *testing.T) {
	for arg, want := range map[string]string{"--kubelet-insecure-tls": MetricsSecret, "--tls-cert-file=/own/tls.crt": "", "--cert-dir=/own": ""} {
		c := cluster(t, "")
		c.Addons.Metrics.Patches = []config.Patch{patchOf("Deployment/metrics-server", "[{op: add, path: /spec/template/spec/containers/0/args/-, value: "+arg+"}]")}
		if got := find(t, rendered(t, config.AddonMetrics, c), "APIService/v1beta1.metrics.k8s.io").GetAnnotations()["hactl.dev/ca-from"]; got != want {
			t.Errorf("with %s the CA comes from %q, want %q", arg, got, want)
		}
	}
}

// broken has patches of CoreDNS's Deployment, and what is said about them.
var broken = map[string]string{
	"":                                       "must be a mapping",
	"replicas":                               "must be a mapping",
	"spec: {replicas: 3":                     "line 1",
	"spec: {replicas: 3}\nspec: {}":          "already set",
	"spec: {replicas: 3}\n---\nmetadata: {}": "several YAML documents",
	"spec: {replica: 3}":                     `unknown field "spec.replica"`,
	"spec: {Replicas: 3}":                    `unknown field "spec.Replicas"`,
	"spec: {replicas: three}":                "spec.replicas",
	"metadata: {name: other}":                "name or namespace",
	"$patch: delete":                         "must not delete",
	"spec: {template: {spec: {containers: [{name: dns, args: [x]}]}}}": `container "dns" has no image; the other containers are ["coredns"]`,
	"spec: {template: {spec: {containers: [{args: [x]}]}}}":            "merge key",
	"[1]":                              "must be a JSON patch",
	"[{op: remove, path: /spec/none}]": "operation 1",
	"[{op: test, path: /spec/replicas, value: 2}, {op: frob, path: /spec}]":                                         "operation 2",
	"[{op: add, path: /spec/x, value: []}" + strings.Repeat(", {op: copy, from: /spec, path: /spec/x/-}", 40) + "]": "larger than",
}

func TestABrokenPatchIsRefusedWithItsPlace(t *testing.T) {
	check := func(p config.Patch, field, want string) {
		t.Helper()
		c := cluster(t, "addons: {dns: {enabled: false}}")
		c.Addons.DNS.Patches = []config.Patch{patchOf("Deployment/coredns", "spec: {paused: false}"), p}
		faults, _ := Check(c)
		if len(faults) != 1 || faults[0].Path != "addons.dns.patches[1]."+field || !strings.Contains(faults[0].Error(), want) {
			t.Errorf("%.80q: %v, want %q", p.Patch, faults, want)
		}
		if objects, err := Render(config.AddonDNS, c); err == nil || objects != nil {
			t.Errorf("%.80q is rendered", p.Patch)
		}
	}
	for text, want := range broken {
		check(patchOf("Deployment/coredns", text), "patch", want)
	}
	check(patchOf("Deployment/kube-dns", "{}"), "target", "Deployment/coredns")
}

// A patch is refused and changes nothing, or leaves an object with the same name that can be used.
func FuzzPatch(f *testing.F) {
	for text := range broken {
		f.Add(text)
	}
	f.Add("spec: {template: {spec: {$setElementOrder/containers: [1], volumes: [{$patch: replace}]}}}")
	f.Add("[{op: test, path: '', value: null}, null]")
	objects := rendered(f, config.AddonDNS, cluster(f, ""))
	before := find(f, objects, "Deployment/coredns").DeepCopy()
	f.Fuzz(func(t *testing.T, text string) {
		all := slices.Clone(objects)
		_, err := patch(all, patchOf("Deployment/coredns", text))
		after := find(t, all, "Deployment/coredns")
		if podIn(t, after.DeepCopy()); err != nil && !reflect.DeepEqual(before, after) {
			t.Errorf("%v, but the object has changed", err)
		}
	})
}
