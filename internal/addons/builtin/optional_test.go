package builtin

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

const (
	metallbManifest = "config/manifests/metallb-native.yaml"
	traefikFiles    = "docs/content/reference/dynamic-configuration/"
)

// release returns a module at the version of a workload's image.
func release(t *testing.T, module, addon, workload string) string {
	pod := podIn(t, find(t, rendered(t, addon, cluster(t, "")), workload))
	_, tag, _ := strings.Cut(pod.Containers[0].Image, ":")
	return moduleDir(t, module+"@"+tag)
}

// HACTL_UPDATE_CRDS=1 writes the files anew.
func TestCRDsAreUpstreams(t *testing.T) {
	traefik := release(t, "github.com/traefik/traefik/v3", config.AddonIngress, "DaemonSet/traefik")
	requirements, err := os.ReadFile(filepath.Join(traefik, "go.mod"))
	_, after, found := strings.Cut(string(requirements), "\tsigs.k8s.io/gateway-api ")
	if !found {
		t.Fatalf("Traefik requires no Gateway API: %v", err)
	}
	for project, files := range map[string]string{
		"metallb":     filepath.Join(release(t, "go.universe.tf/metallb", config.AddonLoadBalancer, "DaemonSet/speaker"), metallbManifest),
		"traefik":     filepath.Join(traefik, traefikFiles, "kubernetes-crd-definition-v1.yml"),
		"gateway-api": filepath.Join(moduleDir(t, "sigs.k8s.io/gateway-api@"+strings.Fields(after)[0]), "config/crd/standard/*s.yaml"),
	} {
		theirs := slices.DeleteFunc(readManifests(t, files), func(o *unstructured.Unstructured) bool { return o.GetKind() != "CustomResourceDefinition" })
		for _, o := range theirs {
			delete(o.Object, "status")
			dropDescriptions(o.Object)
		}
		if os.Getenv("HACTL_UPDATE_CRDS") != "" {
			var packed bytes.Buffer
			w := gzip.NewWriter(&packed)
			must.Do(t, errors.Join(json.NewEncoder(w).Encode(theirs), w.Close(), os.WriteFile("crds/"+project+".json.gz", packed.Bytes(), 0o644)))
		} else if ours, err := definitionsOf(project); err != nil || !reflect.DeepEqual(ours, theirs) {
			t.Errorf("the CRDs of %s differ from %s (%v): run this test with HACTL_UPDATE_CRDS=1", project, files, err)
		}
	}
}

// dropDescriptions spares fields that are called description: their schemas are no strings.
func dropDescriptions(value any) {
	switch v := value.(type) {
	case map[string]any:
		if _, is := v["description"].(string); is {
			delete(v, "description")
		}
		for _, below := range v {
			dropDescriptions(below)
		}
	case []any:
		for _, below := range v {
			dropDescriptions(below)
		}
	}
}

func TestMetalLBsWebhooksAndInterfacesAreUpstreams(t *testing.T) {
	theirs := readManifests(t, filepath.Join(release(t, "go.universe.tf/metallb", config.AddonLoadBalancer, "DaemonSet/speaker"), metallbManifest))
	ours := rendered(t, config.AddonLoadBalancer, cluster(t, ""))
	essence := func(objects []*unstructured.Unstructured) []any {
		hooks, _, _ := unstructured.NestedSlice(find(t, objects, "ValidatingWebhookConfiguration/metallb-webhook-configuration").Object, "webhooks")
		for _, hook := range hooks {
			delete(hook.(map[string]any), "name")
			delete(hook.(map[string]any), "objectSelector")
		}
		return append(hooks, find(t, objects, "ConfigMap/metallb-excludel2").Object["data"])
	}
	if got, want := essence(ours), essence(theirs); !reflect.DeepEqual(got, want) {
		t.Errorf("\n got %v\nwant %v", got, want)
	}
}

// Traefik's module has no whole manifest, but the rights of each provider, and a list of all flags.
func TestTraefiksRightsAndFlagsAreUpstreams(t *testing.T) {
	dir := release(t, "github.com/traefik/traefik/v3", config.AddonIngress, "DaemonSet/traefik")
	ours := rendered(t, config.AddonIngress, cluster(t, "addons: {loadBalancer: {addresses: [10.0.0.50]}, ingress: {proxyProtocolFrom: 10.0.0.1}}"))
	all := func(objects []*unstructured.Unstructured) (list []string) {
		for _, o := range objects {
			var role rbacv1.ClusterRole
			if o.GetKind() == "ClusterRole" && runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &role) == nil {
				list = append(list, rights(role)...)
			}
		}
		return slices.Compact(slices.Sorted(slices.Values(list)))
	}
	theirs := slices.Concat(readManifests(t, filepath.Join(dir, traefikFiles, "kubernetes-crd-rbac.yml")), readManifests(t, filepath.Join(dir, traefikFiles, "kubernetes-gateway-rbac.yml")))
	// Pods are only read for OpenTelemetry, and Kubernetes no longer has the group extensions.
	want := slices.DeleteFunc(all(theirs), func(right string) bool { return right == "right get pods" || strings.HasSuffix(right, ".extensions") })
	if got := all(ours); !slices.Equal(got, want) {
		t.Errorf("\n got %q\nwant %q", got, want)
	}
	options := must.Get(os.ReadFile(filepath.Join(dir, "docs/content/reference/install-configuration/configuration-options.md")))(t)
	general := strings.NewReplacer("--", "", ".websecure.", "._name_.", ".web.", "._name_.")
	for _, arg := range podIn(t, find(t, ours, "Deployment/traefik")).Containers[0].Args {
		if flag, _, _ := strings.Cut(strings.ToLower(arg), "="); !bytes.Contains(options, []byte(">"+general.Replace(flag)+"</a>")) {
			t.Errorf("Traefik has no flag %s", flag)
		}
	}
}

func TestSettingsOfStorageLoadBalancerAndIngress(t *testing.T) {
	const pool = "loadBalancer: {addresses: [10.0.0.50, 10.0.1.0/30]"
	const onMasters = `"effect":"NoSchedule","key":"node-role.kubernetes.io/control-plane"`
	for _, c := range []struct {
		addon, settings string
		has, hasNot     []string
	}{
		{config.AddonStorage, "", []string{`/opt/local-path-provisioner`, `"defaultVolumeType":"local"`, `is-default-class":"true"`}, nil},
		{config.AddonStorage, "storage: {path: /srv/volumes/}", []string{`[\"/srv/volumes\"]`}, []string{"/opt/"}},
		{config.AddonLoadBalancer, pool + "}", []string{`["10.0.0.50-10.0.0.50","10.0.1.0-10.0.1.3"]`, `"avoidBuggyIPs":true`, `"kind":"L2Advertisement"`}, []string{"7946", `"kind":"BGP`}},
		{config.AddonLoadBalancer, pool + ", bgp: {asn: 4200000000, peers: [{address: 10.0.0.254, asn: 64513}]}}",
			[]string{`"myASN":4200000000,"peerASN":64513,"peerAddress":"10.0.0.254"`, `"kind":"BGPAdvertisement"`}, []string{`"kind":"L2Advertisement"`}},
		{config.AddonIngress, "", []string{`"kind":"DaemonSet"`, `"hostPort":443`, `"kind":"Gateway"`, onMasters}, []string{"proxyProtocol"}},
		{config.AddonIngress, "", []string{`"loadBalancerClass":"hactl.dev/nodes"`, `NodePorts":false`, `=traefik/traefik-nodes"`, `name=traefik-nodes"`}, []string{`"Local"`}},
		{config.AddonIngress, "", []string{`service-proxy-name":"none"`}, nil},
		{config.AddonIngress, pool + "}", nil, []string{"service-proxy-name"}},
		{config.AddonIngress, "ingress: {cloudBalancer: true}", []string{`"hostPort":443`, `"type":"LoadBalancer"`, `=traefik/traefik"`}, []string{"loadBalancerClass"}},
		{config.AddonIngress, "ingress: {proxyProtocolFrom: [10.0.1.0/24, '2001:db8::1']}",
			[]string{"web.proxyProtocol.trustedIPs=10.0.1.0/24,2001:db8::1", "websecure.proxyProtocol.trustedIPs=10.0.1.0/24,2001:db8::1"}, nil},
		{config.AddonIngress, "ingress: {patches: [{target: {kind: DaemonSet, name: traefik}, patch: '[{op: add, path: /spec/template/spec/containers/0/args/-, " +
			"value: --providers.kubernetesingress.ingressEndpoint.ip=192.0.2.1}]'}]}", []string{"ip=192.0.2.1"}, []string{"publishedService"}},
		{config.AddonIngress, pool + "}", []string{`"replicas":2`, `"type":"LoadBalancer"`, onMasters}, []string{"hostPort"}},
		{config.AddonIngress, "ingress: {withoutGatewayAPI: true}", []string{"IngressClass"}, []string{"gateway"}},
	} {
		objects := rendered(t, c.addon, cluster(t, "addons: {"+c.settings+"}"))
		if err := addons.Check(objects); err != nil {
			t.Error(err)
		}
		for _, o := range objects {
			if o.GetKind() == "CustomResourceDefinition" {
				delete(o.Object, "spec")
			}
		}
		expectWords(t, c.addon+" with "+c.settings, objects, c.has, c.hasNot)
	}
}

func TestImagesIncludeTheProvisionersHelper(t *testing.T) {
	got, err := Images(cluster(t, ""), config.AddonStorage)
	if err != nil || len(got) != 2 || !strings.HasPrefix(got[0], "docker.io/library/busybox:1.") {
		t.Errorf("%q, %v", got, err)
	}
}

func TestSettingsThatWouldDoNothingGetAWarning(t *testing.T) {
	choose := func(address string) string {
		return "loadBalancer: {addresses: [10.0.0.50-10.0.0.60]}, ingress: {enabled: true, patches: [{target: {kind: Service, name: traefik}, " +
			"patch: 'metadata: {annotations: {metallb.io/loadBalancerIPs: " + address + "}}'}]}"
	}
	for settings, want := range map[string]string{
		"storage: {path: /data}":                  "add enabled: true",
		"ingress: {withoutGatewayAPI: true}":      "add enabled: true",
		"ingress: {cloudBalancer: true}":          "add enabled: true",
		"loadBalancer: {addresses: [10.0.0.255]}": "no Service gets 10.0.0.255",
		choose("10.0.0.61"):                       "not in addons.loadBalancer.addresses",
		choose("10.0.0.60"):                       "",
	} {
		faults, warnings := Check(cluster(t, "addons: {"+settings+"}"))
		if len(faults) > 0 || (len(warnings) == 0) != (want == "") || want != "" && !strings.Contains(warnings[0].Error(), want) {
			t.Errorf("%s: %v and %v, want a warning with %q", settings, faults, warnings, want)
		}
	}
}

// On a worker, their tokens would give that worker's root more than its own node.
func TestControllersWithWideRightsPreferAMaster(t *testing.T) {
	for addon, workload := range map[string]string{config.AddonStorage: "Deployment/local-path-provisioner", config.AddonLoadBalancer: "Deployment/controller"} {
		affinity, _ := json.Marshal(podIn(t, find(t, rendered(t, addon, cluster(t, "")), workload)).Affinity)
		if text := string(affinity); !strings.Contains(text, `{"key":"node-role.kubernetes.io/control-plane","operator":"Exists"}`) || strings.Contains(text, "required") {
			t.Errorf("%s has the affinity %s", workload, text)
		}
	}
}
