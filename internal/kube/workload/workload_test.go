package workload

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/fields"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/test/must"
)

// objects are an API server's answers, by the end of their path. "pod" is its only pod.
type objects map[string]string

func nodes(rows string) string {
	return "{kind: Table, columnDefinitions: [{name: Name}, {name: Status}], rows: [" + rows + "]}"
}

func pod(owner, spec, status string) string {
	return fmt.Sprintf(`{metadata: {namespace: shop, name: db-1-x, creationTimestamp: '2020-01-01T00:00:00Z', labels: {pod-template-hash: '1'},
  ownerReferences: [{kind: %s, name: db-1, controller: true}]}, spec: {%s}, status: {%s}}`, owner, spec, status)
}

func volumeOn(node string) string {
	return `{metadata: {name: pv, annotations: {pv.kubernetes.io/provisioned-by: rancher.io/local-path}}, spec: {local: {path: /nonexistent/pv},
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [` + node + `]}]}]}}}}`
}

const (
	claims   = "volumes: [{persistentVolumeClaim: {claimName: data}}], "
	running  = "phase: Running, podIP: 192.0.2.1"
	rejected = "phase: Pending, conditions: [{type: PodScheduled, reason: Unschedulable, message: no room}]"
)

func look(t *testing.T, changes objects) *View {
	all := objects{
		"nodes": nodes("{cells: [up, Ready]}, {cells: [down, NotReady]}"), "data": "{spec: {volumeName: pv}}", "pv": volumeOn("up"),
		"deployments": "{items: [{metadata: {namespace: shop, name: db}, spec: {replicas: 1}}]}",
	}
	maps.Copy(all, changes)
	var p corev1.Pod
	must.Do(t, yaml.Unmarshal([]byte(all["pod"]), &p))
	has := fields.Set{"spec.nodeName": p.Spec.NodeName, "status.phase": string(p.Status.Phase), "status.podIP": p.Status.PodIP}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := path.Base(r.URL.Path)
		text := cmp.Or(all[name], "{}")
		switch {
		case name == "pods" && fields.ParseSelectorOrDie(r.URL.Query().Get("fieldSelector")).Matches(has):
			text = "{items: [" + all["pod"] + "]}"
		case text == "gone":
			http.NotFound(w, r)
			return
		case text == "unread":
			t.Errorf("it has read %s", r.URL)
		}
		body, err := yaml.YAMLToJSON([]byte(text))
		if err != nil {
			t.Error(err)
		}
		w.Header().Set("Content-Type", "application/json")
		w.Write(body)
	}))
	t.Cleanup(server.Close)
	return must.Get(Look(t.Context(), apiclient.Over(server.Client(), server.URL)))(t)
}

func TestStranded(t *testing.T) {
	const (
		erased = "Deployment shop/db waits for the volume of claim data: /nonexistent/pv does not exist on up"
		off    = "Deployment shop/db waits for the lost node down, which has the volume of claim data"
		anew   = "kubectl -n shop delete pvc/data pod/db-1-x"
	)
	mount := func(volume string) string {
		return `{items: [{reason: FailedMount, message: 'failed for volume "` + volume + `" : path "/x" does not exist'}]}`
	}
	for name, c := range map[string]struct {
		objects    objects
		restoredOn string
		want, hint string
	}{
		"it runs":               {objects: objects{"pod": pod("ReplicaSet", claims+"nodeName: up", running), "data": "unread"}},
		"it starts":             {objects: objects{"pod": pod("ReplicaSet", claims+"nodeName: up", "phase: Pending")}},
		"it finds no room":      {objects: objects{"pod": pod("ReplicaSet", claims, rejected), "data": "{}"}},
		"another volume fails":  {objects: objects{"pod": pod("ReplicaSet", claims+"nodeName: up", "phase: Pending"), "events": mount("other")}},
		"a DaemonSet":           {objects: objects{"pod": pod("DaemonSet", "nodeName: down", running)}},
		"other replicas serve":  {objects: objects{"pod": pod("ReplicaSet", "nodeName: down", running), "db-1": "{status: {replicas: 2, readyReplicas: 1}}"}},
		"another master's disk": {objects: objects{"pod": pod("ReplicaSet", claims+"nodeName: up", "phase: Pending")}, restoredOn: "down"},

		"a StatefulSet":       {objects{"pod": pod("StatefulSet", "nodeName: down", running)}, "", "StatefulSet shop/db-1 waits for the lost node down", "power on down"},
		"it is pinned there":  {objects{"pod": pod("ReplicaSet", "nodeSelector: {kubernetes.io/hostname: down}", rejected)}, "", "lost node down", "power on down"},
		"its node is off":     {objects{"pod": pod("ReplicaSet", claims+"nodeName: down", running), "pv": volumeOn("down")}, "", off, anew},
		"its replacement":     {objects{"pod": pod("ReplicaSet", claims, rejected), "pv": volumeOn("down")}, "", off, anew},
		"its node is deleted": {objects{"pod": pod("ReplicaSet", claims, rejected), "pv": volumeOn("old")}, "", "lost node old", anew},
		"an erased disk":      {objects{"pod": pod("ReplicaSet", claims+"nodeName: up", "phase: Running"), "events": mount("pv")}, "", erased, anew},
		"a deleted claim":     {objects{"pod": pod("ReplicaSet", claims, rejected), "data": "gone"}, "", "data: it does not exist", "describe"},
		"a backup's pod":      {objects{"pod": pod("ReplicaSet", claims+"nodeName: up", running)}, "up", erased, anew},
		"a backup's node": {
			objects{"pod": pod("StatefulSet", "nodeName: up", running), "leases": "{items: [{metadata: {name: up}, spec: {renewTime: '2020-01-01T00:00:00.000000Z'}}]}"},
			"m1", "lost node up", "hactl status in a minute",
		},
	} {
		v := look(t, c.objects)
		if c.restoredOn != "" {
			must.Do(t, v.AfterRestore(t.Context(), c.restoredOn))
		}
		got, err := v.Stranded(t.Context())
		if err != nil || len(got) != min(1, len(c.want)) || got != nil && (!strings.Contains(got[0].String(), c.want) || !strings.Contains(got[0].Hint(), c.hint)) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}

func TestUnready(t *testing.T) {
	const (
		tainted   = "{spec: {taints: [{key: master, effect: NoSchedule}]}}"
		noNetwork = "{status: {conditions: [{type: Ready, status: 'False', message: 'reason:NetworkPluginNotReady'}]}}"
		noImage   = "containerStatuses: [{image: db, state: {waiting: {reason: ErrImagePull, message: refused}}}]"
	)
	for _, c := range []struct {
		objects objects
		cause   Cause
		text    string
	}{
		{objects{"pod": pod("ReplicaSet", "nodeName: up", ""), "events": "{items: [{reason: FailedMount, message: no Secret}]}"}, Starting, "no Secret"},
		{objects{"pod": pod("ReplicaSet", "nodeName: up", noImage)}, Failing, "Deployment shop/db: on up, the image db cannot be pulled: refused"},
		{objects{"pod": pod("ReplicaSet", "nodeName: down", noImage)}, NodeLost, "node down"},
		{objects{"pod": pod("ReplicaSet", "nodeName: down, hostNetwork: true", ""), "down": noNetwork}, Starting, "not ready yet"},
		{objects{"pod": pod("ReplicaSet", "", rejected), "up": tainted, "down": noNetwork}, NoNetwork, "no pod network"},
		{objects{"pod": pod("ReplicaSet", "", rejected), "up": tainted, "nodes": nodes("{cells: [up, Ready]}")}, NoNode, "tainted"},
		{objects{"pod": pod("ReplicaSet", "tolerations: [{operator: Exists}]", rejected), "up": tainted}, Unschedulable, "no room"},
		{objects{"pod": pod("ReplicaSet", claims, rejected), "pv": volumeOn("down")}, VolumeLost, "claim data"},
	} {
		got, err := look(t, c.objects).Unready(t.Context(), "addon")
		if err != nil || len(got) != 1 || got[0].Cause != c.cause || !strings.Contains(got[0].Text, c.text) {
			t.Errorf("%+v, %v; want %d, %q", got, err, c.cause, c.text)
		}
	}
}
