package builtin

import (
	"slices"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

func TestTheSettingsOfLoggingAndMonitoringArrive(t *testing.T) {
	const workers = "workers: [{name: w1, address: 10.0.1.1}]\n"
	const graceful = workers + "kubernetes: {shutdownGracePeriod: 30s}\n"
	for _, k := range []struct {
		addon, more string
		has, lacks  []string
	}{
		{config.AddonLogging, "", []string{`"/var/lib/private/hactl-logging/store"`, `"values":["m1"]`, "-retentionPeriod=168h"}, []string{"Claim", "opensearch"}},
		{config.AddonLogging, workers, []string{"preferredDuring", `"values":["w1"]`}, []string{"requiredDuring"}},
		{config.AddonMonitoring, graceful, []string{"requiredDuring", `"values":["w1"]`}, []string{"preferredDuring"}},
		{config.AddonLogging, graceful + "addons: {logging: {storage: {node: w2}}}", []string{"requiredDuring", `"values":["w2"]`}, []string{`"w1"`}},
		{config.AddonLogging, graceful + "addons: {logging: {storage: {class: ssd}}}", nil, []string{"affinity"}},
		{config.AddonLogging, "addons: {logging: {storage: {node: \"123\", size: 5Gi, retention: 48h}}}",
			[]string{"requiredDuring", `"values":["123"]`, "UsageBytes=4294967296", "Period=48h"}, []string{"preferredDuring"}},
		{config.AddonLogging, workers + "addons: {logging: {storage: {class: ssd}}}",
			[]string{`"storageClassName":"ssd"`, `"storage":"10Gi"`, `"claimName":"store"`}, []string{"affinity", "hactl-logging/store"}},
		{config.AddonLogging, `addons: {logging: {elasticsearch: {url: "https://es:9200", credentialsSecret: login, caSecret: trust}}}`,
			[]string{"https://es:9200", "hactl-logs", `"name":"login"`, `"secretName":"trust"`}, []string{"victoria", "Deployment"}},
		{config.AddonLogging, `addons: {logging: {elasticsearch: {url: "http://es", index: prod}}}`, []string{`logs_index: \"prod\"`}, []string{"basicauth", "/etc/elasticsearch"}},
		{config.AddonMonitoring, "", []string{"grafana/grafana", "HactlEtcdNoLeader", "10.0.0.1:9443", "/metrics/cadvisor"}, []string{"alertmanagers", "PASSWORD"}},
		{config.AddonMonitoring, `addons: {monitoring: {withoutGrafana: true, alertmanagers: ["am:9093"], storage: {class: ssd}}}`,
			[]string{"- am:9093", `"claimName":"prometheus"`}, []string{"grafana/grafana", "hostPath"}},
	} {
		objects := rendered(t, k.addon, cluster(t, k.more))
		for _, o := range objects {
			if err := runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(o.DeepCopy().Object, typeOf(o), true); err != nil {
				t.Errorf("%s: %s: %v", k.more, o.GetName(), err)
			}
			files, _, _ := unstructured.NestedStringMap(o.Object, "data")
			for name, text := range files {
				if err := yaml.UnmarshalStrict([]byte(text), new(map[string]any)); err != nil || text == "" {
					t.Errorf("%s: %s: %v\n%s", k.more, name, err, text)
				}
			}
		}
		expectWords(t, k.addon+" with "+k.more, objects, k.has, k.lacks)
	}
}

// None of the Deployments asks for a password.
func TestOnlyTheAddonsOwnPodsReachItsServers(t *testing.T) {
	for _, name := range []string{config.AddonLogging, config.AddonMonitoring} {
		objects := rendered(t, name, cluster(t, ""))
		var policy networkingv1.NetworkPolicy
		i := slices.IndexFunc(objects, func(o *unstructured.Unstructured) bool { return o.GetKind() == "NetworkPolicy" })
		must.Do(t, runtime.DefaultUnstructuredConverter.FromUnstructured(objects[i].Object, &policy))
		for _, rule := range policy.Spec.Ingress {
			if len(rule.From) != 1 || rule.From[0].PodSelector == nil || rule.From[0].NamespaceSelector != nil {
				t.Errorf("%s admits %v", name, rule.From)
			}
		}
		guarded := must.Get(metav1.LabelSelectorAsSelector(&policy.Spec.PodSelector))(t)
		for _, o := range objects {
			pods, _, _ := unstructured.NestedStringMap(o.Object, "spec", "template", "metadata", "labels")
			if o.GetKind() == "Deployment" && !guarded.Matches(labels.Set(pods)) {
				t.Errorf("every pod reaches %s", o.GetName())
			}
		}
	}
}
