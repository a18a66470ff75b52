package telemetry

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync/atomic"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

func TestWhenAStoreIsCapped(t *testing.T) {
	const image, gib = "quay.io/prometheus/prometheus:v3", 1 << 30
	for name, c := range map[string]struct {
		free, reserve        int64
		image, command, mark string
		want                 string // in the patch; empty: there is none
	}{
		"enough room":              {free: 8, reserve: 5, image: image},
		"near the threshold":       {free: 6, reserve: 5, image: image, want: `"command":["/bin/sh"`},
		"eviction is off":          {free: 1, image: image},
		"a little room again":      {free: 8, reserve: 5, image: image, command: "/bin/sh", mark: "true"},
		"much room again":          {free: 9, reserve: 5, image: image, command: "/bin/sh", mark: "true", want: `capped":null`},
		"a user's command":         {free: 9, reserve: 5, image: image, command: "theirs"},
		"an image without a shell": {free: 6, reserve: 5, image: image + "-distroless"},
		"a user's image":           {free: 6, reserve: 5, image: "example.com/theirs:1"},
		"it comes while capped":    {free: 6, reserve: 5, image: "example.com/theirs:1", command: "/bin/sh", mark: "true", want: `capped":null`},
	} {
		container := corev1.Container{Name: "prometheus", Image: c.image}
		if c.command != "" {
			container.Command = []string{c.command}
		}
		var d appsv1.Deployment
		d.Annotations, d.Spec.Template.Spec.Containers = map[string]string{cappedAnnotation: c.mark}, []corev1.Container{{Name: "sidecar"}, container}
		patch := capPatch(&d, builtin.MetricsStore(), isShort(c.free*gib, c.reserve*gib, c.mark != ""), c.reserve*gib)
		text, err := json.Marshal(patch)
		if err != nil || (patch == nil) != (c.want == "") || !strings.Contains(string(text), c.want) {
			t.Errorf("%s: %s, %v", name, text, err)
		}
	}
}

func TestWhereAStoreReturnsTo(t *testing.T) {
	prefers := func(node string) string {
		return `{"affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{"preference": {"matchFields": [{"values": ["` + node + `"]}]}}]}}}`
	}
	for spec, want := range map[string]bool{
		prefers("w1"): true, prefers("w2"): false, `{"volumes": [{"hostPath": {}}]}`: false, `{"volumes": [{"persistentVolumeClaim": {}}]}`: true,
	} {
		var pod corev1.PodSpec
		if err := json.Unmarshal([]byte(spec), &pod); err != nil || returnsTo("w1", pod) != want {
			t.Errorf("%s: want %t; %v", spec, want, err)
		}
	}
}

func TestOnlyTheLastMarginMovesAStore(t *testing.T) {
	const mib, threshold = 1 << 20, 5 << 30
	for name, c := range map[string]struct {
		above            int64 // MiB above the threshold; the reserve takes 512 of them
		prefers          string
		cordoned, capped bool
	}{
		"on its preferred node":     {above: 2000, prefers: "w1", capped: true},
		"away from it":              {above: 2000, prefers: "w2"},
		"away, and nearly full":     {above: 1000, prefers: "w2", capped: true},
		"cordoned":                  {above: 2000, prefers: "w1", cordoned: true},
		"cordoned, and nearly full": {above: 1000, prefers: "w1", cordoned: true, capped: true},
	} {
		pages := map[string]string{
			"prometheus": `{"spec": {"template": {"spec": {"containers": [{"name": "prometheus", "image": "prometheus/prometheus:v3"}]}}}}`,
			"pods": `{"items": [{"spec": {"nodeName": "w1", "affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution":
				[{"preference": {"matchFields": [{"values": ["` + c.prefers + `"]}]}}]}}}}]}`,
			"w1":      fmt.Sprintf(`{"spec": {"unschedulable": %t}}`, c.cordoned),
			"summary": fmt.Sprintf(`{"node": {"fs": {"availableBytes": %d, "capacityBytes": %d}}}`, threshold+c.above*mib, int64(10*threshold)),
			"configz": `{"kubeletconfig": {"evictionHard": {"nodefs.available": "5Gi"}}}`,
		}
		var capped atomic.Bool
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPatch {
				capped.Store(true)
			}
			fmt.Fprint(w, pages[path.Base(r.URL.Path)])
		}))
		err := checkRoom(t.Context(), apiclient.Over(server.Client(), server.URL), builtin.MetricsStore(), true)
		server.Close()
		if capped.Load() != c.capped || !strings.Contains(fmt.Sprint(err), "eviction threshold") {
			t.Errorf("%s: capped: %t; %v", name, capped.Load(), err)
		}
	}
}
