package builtin

import (
	"cmp"
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

// upstream is a project's own manifest of one of our workloads, in its Go module.
type upstream struct {
	addon, workload string
	module          string // without a version: that of our image
	files           string // a pattern
	// differences has every deliberate one, with its reason: + is only ours, - only theirs.
	differences map[string]string
}

func upstreams(kubernetes string) []upstream {
	return []upstream{{
		config.AddonNetwork, "DaemonSet/flannel", "github.com/flannel-io/flannel", "Documentation/kube-flannel.yml",
		map[string]string{
			"-init install-cni":        "the CNI configuration is written once flannel runs",
			"-init install-cni-plugin": "that configuration names the bridge plugin itself",
			"+mount /etc/cni/net.d":    "for that configuration",
			"+arg --iface=$(NODE_IP)":  "the default route may lead to another network than the nodes'",
			"-arg --healthz-port=8081": "it would take a popular port on every node",
			"-right get pods":          "NODE_NAME tells it its node",
			"-host path /opt/cni/bin":  "no plugin is installed",
			"-host path /run/flannel":  "nothing on the host reads it",
			"+no privilege escalation": "it needs none",
		},
	}, {
		// The version that the lab runs; our image is newer.
		config.AddonNetwork, "DaemonSet/kube-network-policies", "sigs.k8s.io/kube-network-policies@v0.8.0", "install.yaml",
		map[string]string{
			"-arg --hostname-override=$(MY_NODE_NAME)":   "the variable has another name",
			"+arg --hostname-override=$(NODE_NAME)":      "the variable has another name",
			"-arg --v=2":                                 "it logs every connection",
			"+arg --fail-open=false":                     "policies must hold after a crash, whatever its default",
			"+arg --metrics-bind-address=127.0.0.1:9080": "not for the whole network",
			"-privileged":                                "NET_ADMIN is enough for nftables and the queue",
			"+no privilege escalation":                   "it needs none",
			"-mount /var/run/netns":                      "only a privileged container could enter them",
			"-host path /var/run/netns":                  "only a privileged container could enter them",
			"+first /bin/sh":                             "a second container tells whether the rules are loaded",
			"+arg -c":                                    "that container",
			"+arg trap exit TERM; while :; do sleep 86400 & wait; done": "that container",
			"+priority system-node-critical":                            "without it, pods with a policy get no connection",
		},
	}, {
		config.AddonKubeProxy, "DaemonSet/kube-proxy", "k8s.io/kubernetes@" + kubernetes, "cmd/kubeadm/app/phases/addons/proxy/manifests.go",
		map[string]string{
			"-arg --config=/var/lib/kube-proxy/1": "flags are easier to patch",
			"-mount /var/lib/kube-proxy":          "it has no file",
			"+arg --proxy-mode=nftables":          "instead of the file",
			"+arg --cluster-cidr=10.244.0.0/16":   "instead of the file",
			"-mount /run/xtables.lock":            "nftables has no lock",
			"-host path /run/xtables.lock":        "nftables has no lock",
			"+role system:node-proxier":           "kubeadm binds it in code",
		},
	}, {
		config.AddonDNS, "Deployment/coredns", "k8s.io/kubernetes@" + kubernetes, "cmd/kubeadm/app/phases/addons/dns/manifests.go",
		map[string]string{"-right list endpoints": "it reads EndpointSlices", "-right watch endpoints": "it reads EndpointSlices"},
	}, {
		config.AddonMetrics, "Deployment/metrics-server", "sigs.k8s.io/metrics-server", "manifests/base/[adrs]*.yaml", nil,
	}, {
		config.AddonStorage, "Deployment/local-path-provisioner", "github.com/rancher/local-path-provisioner", "deploy/local-path-storage.yaml",
		map[string]string{
			"-arg --debug":                      "it is not being debugged",
			"+no privilege escalation":          "it needs none",
			"+priority system-cluster-critical": "without it, no pod with a new claim starts",
		},
	}, {
		config.AddonLoadBalancer, "Deployment/controller", "go.universe.tf/metallb", metallbManifest,
		metallb(map[string]string{"+priority system-cluster-critical": "Services depend on it"}),
	}, {
		config.AddonLoadBalancer, "DaemonSet/speaker", "go.universe.tf/metallb", metallbManifest,
		metallb(map[string]string{
			"+priority system-node-critical": "Services depend on it",
			"+arg --ignore-exclude-lb":       "masters get that label with the first worker, while the ingress runs on them",
		}),
	}}
}

// metallb adds the differences that its two programs share.
func metallb(differences map[string]string) map[string]string {
	maps.Copy(differences, map[string]string{
		"-first --port=9120":                    "nothing scrapes its metrics, and it lacks the rights to check who asks for them",
		"+first --port=0":                       "nothing scrapes its metrics",
		"-right use podsecuritypolicies.policy": "Kubernetes no longer has them",
	})
	return differences
}

// The lab's images are not upstream's, so it cannot show that our manifests fit those.
func TestManifestsAgreeWithUpstreams(t *testing.T) {
	c := cluster(t, "")
	for _, u := range upstreams(c.Kubernetes.Version) {
		t.Run(u.workload, func(t *testing.T) {
			objects := rendered(t, u.addon, c)
			workload := find(t, objects, u.workload)
			module := u.module
			if !strings.Contains(module, "@") {
				_, tag, _ := strings.Cut(podIn(t, workload).Containers[0].Image, ":")
				module += "@" + tag
			}
			theirObjects := readManifests(t, filepath.Join(moduleDir(t, module), u.files))
			i := slices.IndexFunc(theirObjects, func(o *unstructured.Unstructured) bool { return o.GetKind() == workload.GetKind() })
			ours, theirs := traits(t, objects, workload), traits(t, theirObjects, theirObjects[i])
			found := map[string]bool{}
			for _, trait := range slices.Concat(ours, theirs) {
				if !slices.Contains(theirs, trait) {
					found["+"+trait] = true
				} else if !slices.Contains(ours, trait) {
					found["-"+trait] = true
				}
			}
			if got, want := slices.Sorted(maps.Keys(found)), slices.Sorted(maps.Keys(u.differences)); !slices.Equal(got, want) {
				t.Errorf("differences from %s:\n got %q\nwant %q", module, got, want)
			}
		})
	}
}

func moduleDir(t *testing.T, module string) string {
	cmd := exec.CommandContext(t.Context(), "go", "mod", "download", "-json", module)
	cmd.Dir = t.TempDir()
	out, err := cmd.Output()
	var found struct{ Dir string }
	if err != nil || json.Unmarshal(out, &found) != nil {
		t.Fatalf("go mod download %s: %v\n%s", module, err, out)
	}
	return found.Dir
}

// readManifests reads YAML files, or kubeadm's templates from the strings of a Go file.
func readManifests(t *testing.T, pattern string) []*unstructured.Unstructured {
	files, _ := filepath.Glob(pattern)
	var documents []string
	for _, file := range files {
		text := must.Get(os.ReadFile(file))(t)
		if filepath.Ext(file) != ".go" {
			documents = append(documents, string(text))
			continue
		}
		for _, m := range regexp.MustCompile("`([^`]*)`").FindAllStringSubmatch(string(text), -1) {
			if !strings.Contains(m[1], "kind: ConfigMap") {
				filled := regexp.MustCompile(`{{.*?}}`).ReplaceAllString(m[1], "1")
				documents = append(documents, regexp.MustCompile(`(?m): 1$`).ReplaceAllString(filled, ": null"))
			}
		}
	}
	objects, err := decode(strings.NewReader(strings.Join(documents, "\n---\n")))
	if err != nil || len(objects) == 0 {
		t.Fatalf("%s: %d objects, %v", pattern, len(objects), err)
	}
	return objects
}

// traits lists what a workload's image must agree with, and what the workload may do.
func traits(t *testing.T, objects []*unstructured.Unstructured, workload *unstructured.Unstructured) (all []string) {
	pod := podIn(t, workload)
	add := func(when bool, words ...string) {
		if when {
			all = append(all, strings.Join(words, " "))
		}
	}
	add(pod.HostNetwork, "host network")
	add(pod.PriorityClassName != "", "priority", pod.PriorityClassName)
	for _, v := range pod.Volumes {
		if v.HostPath != nil {
			add(true, "host path", v.HostPath.Path)
		}
	}
	for _, c := range pod.InitContainers {
		add(true, "init", c.Name)
	}
	for _, c := range pod.Containers {
		for i, arg := range slices.Concat(c.Command, c.Args) {
			add(i == 0, "first", arg)
			add(i > 0, "arg", arg)
		}
		for _, m := range c.VolumeMounts {
			add(true, "mount", filepath.Clean(m.MountPath))
		}
		s := cmp.Or(c.SecurityContext, &corev1.SecurityContext{})
		add(s.Privileged != nil && *s.Privileged, "privileged")
		add(s.AllowPrivilegeEscalation != nil && !*s.AllowPrivilegeEscalation, "no privilege escalation")
		if s.Capabilities != nil {
			for _, name := range s.Capabilities.Add {
				add(true, "capability", string(name))
			}
		}
	}
	for _, o := range objects {
		var binding rbacv1.RoleBinding
		if !strings.HasSuffix(o.GetKind(), "RoleBinding") || runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &binding) != nil ||
			!slices.ContainsFunc(binding.Subjects, func(s rbacv1.Subject) bool { return s.Name == pod.ServiceAccountName }) {
			continue
		}
		i := slices.IndexFunc(objects, func(o *unstructured.Unstructured) bool {
			return o.GetKind() == binding.RoleRef.Kind && o.GetName() == binding.RoleRef.Name
		})
		if add(i < 0, "role", binding.RoleRef.Name); i < 0 {
			continue
		}
		var role rbacv1.ClusterRole
		must.Do(t, runtime.DefaultUnstructuredConverter.FromUnstructured(objects[i].Object, &role))
		all = append(all, rights(role)...)
	}
	return all
}

func rights(role rbacv1.ClusterRole) (all []string) {
	for _, rule := range role.Rules {
		for _, resource := range rule.Resources {
			for _, verb := range rule.Verbs {
				for _, group := range rule.APIGroups {
					all = append(all, "right "+verb+" "+strings.TrimSuffix(resource+"."+group, "."))
				}
			}
		}
	}
	return all
}
