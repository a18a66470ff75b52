//go:build lab && matrix

package telemetry

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/addons/manifest"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
)

// source returns a reader of a module's files. dir is a module that requires it, or empty if module has a version.
func source(t *testing.T, dir, module string) (read func(file string) string, version string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "mod", "download", "-json", module)
	if cmd.Dir = dir; dir == "" {
		cmd.Dir = t.TempDir()
	}
	out, err := cmd.Output()
	var found struct{ Dir, Version string }
	if err != nil || json.Unmarshal(out, &found) != nil {
		t.Fatalf("go mod download %s: %v\n%s", module, err, out)
	}
	return func(file string) string {
		return string(must.Get(os.ReadFile(filepath.Join(found.Dir, file)))(t))
	}, found.Version
}

// minor returns 1.52 for v1.52.2, and for an image with that tag.
func minor(version string) string {
	return regexp.MustCompile(`(\d+\.\d+)\.\d+$`).FindStringSubmatch(version)[1]
}

func mentions(t *testing.T, what, text string, words ...string) {
	t.Helper()
	for _, w := range words {
		if !strings.Contains(text, w) {
			t.Errorf("%s lacks %q", what, w)
		}
	}
}

// The lab's collector is another build than upstream's image.
func TestUpstreamsCollectorHasOurComponents(t *testing.T) {
	const module = "../images/otelcol"
	pod, _ := workload(t, config.AddonLogging, "", "collector")
	main := must.Get(os.ReadFile(module + "/main.go"))(t)
	components := regexp.MustCompile(`"(\S+(?:receiver|exporter|connector|extension|filestorage))"`).FindAllStringSubmatch(string(main), -1)
	if len(components) == 0 {
		t.Fatal("the lab's collector has no components")
	}
	for _, c := range components {
		read, version := source(t, module, c[1])
		var metadata struct {
			Status struct{ Distributions []string }
		}
		must.Do(t, yaml.Unmarshal([]byte(read("metadata.yaml")), &metadata))
		if image := pod.Containers[0].Image; !slices.Contains(metadata.Status.Distributions, "contrib") || minor(version) != minor(image) {
			t.Errorf("%s %s is in %v, and not in %s", c[1], version, metadata.Status.Distributions, image)
		}
	}
}

func TestTheLabsVictoriaLogsIsLikeUpstreams(t *testing.T) {
	pod, _ := workload(t, config.AddonLogging, "", "store")
	ours := pod.Containers[0]
	read, version := source(t, "../images/victorialogs", "github.com/VictoriaMetrics/VictoriaLogs")
	lab := must.Get(images.Upstream(ours.Image))(t)
	mentions(t, "its Dockerfile", read("app/victoria-logs/multiarch/Dockerfile"), `ENTRYPOINT ["`+lab[0].Entrypoint[0]+`"]`, "EXPOSE 9428", builtin.LogStore().Capped(1)[0])
	if minor(version) != minor(ours.Image) || ours.Command != nil {
		t.Errorf("the lab runs %s, the add-on %s %v", version, ours.Image, ours.Command)
	}
}

// The lab's Prometheus is a major version older than the add-on's.
func TestOurPrometheusAgreesWithUpstreams(t *testing.T) {
	pod, files := workload(t, config.AddonMonitoring, `alertmanagers: ["am:9093"]`, "prometheus")
	ours := pod.Containers[0]
	_, tag, _ := strings.Cut(ours.Image, ":v3.")
	read, _ := source(t, "", "github.com/prometheus/prometheus@v0.3"+tag) // v3.13.2 is the module's v0.313.2
	lab := must.Get(images.Upstream(ours.Image))(t)
	mentions(t, "its Dockerfile", read("Dockerfile"), `ENTRYPOINT [ "`+lab[0].Entrypoint[0]+`" ]`, ours.Args[0], ours.Args[1], "9090", "FROM quay.io/prometheus/busybox")
	for _, arg := range ours.Args {
		flag, _, _ := strings.Cut(arg, "=")
		mentions(t, "its list of flags", read("docs/command-line/prometheus.md"), ">"+flag+"<")
	}
	for _, key := range regexp.MustCompile(`(?m)^[ -]*([a-z_]+:)`).FindAllStringSubmatch(files["prometheus.yml"], -1) {
		mentions(t, "its configuration's reference", read("docs/configuration/configuration.md"), key[1])
	}
	mentions(t, "its example", read("documentation/examples/prometheus-kubernetes.yml"), regexp.MustCompile(`/var/run/\S+|/metrics/cadvisor`).FindAllString(files["prometheus.yml"], -1)...)

	theirs := must.Get(manifest.Parse("rbac-setup.yml", []byte(read("documentation/examples/rbac-setup.yml"))))(t)
	objects := must.Get(builtin.Render(config.AddonMonitoring, config.DefaultV1()))(t)
	var roles []rbacv1.ClusterRole
	for _, o := range append(theirs, objects...) {
		if o.GetKind() == "ClusterRole" {
			roles = append(roles, rbacv1.ClusterRole{})
			must.Do(t, runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &roles[len(roles)-1]))
		}
	}
	granted := roles[0].Rules[0]
	for _, rule := range roles[1].Rules {
		for _, word := range slices.Concat(rule.Resources, rule.Verbs) {
			if !slices.Contains(slices.Concat(granted.Resources, granted.Verbs), word) {
				t.Errorf("upstream's role does without %s", word)
			}
		}
	}
}
