//go:build e2e

package nodefailover

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/test/apiserver"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

const (
	// patience is less than the six minutes after which Kubernetes may detach a volume by itself.
	patience    = 3 * time.Minute
	driver      = "disks.example.com"
	attachments = apiclient.Resource("/apis/storage.k8s.io/v1/volumeattachments")
)

// A real controller manager has attached the volumes of db-0 and db-1 to n1, whose kubelet never unmounts them.
func TestAttachedVolumesLeaveOnlyANodeThatIsGivenUp(t *testing.T) {
	c, kubeconfig := newCluster(t, "fence"), startKubernetes(t)
	c.connect = func() (*apiclient.Client, error) { return kube.API(kubeconfig) }
	api := must.Get(c.connect())(t)
	defer api.Close()
	s := storage{t, api}
	s.create("/apis/storage.k8s.io/v1/csidrivers", `{"metadata": {"name": %q}, "spec": {"attachRequired": true}}`, driver)
	for _, node := range []string{"n1", "n2"} {
		s.create(apiclient.Nodes, `{"metadata": {"name": %q, "annotations": {"volumes.kubernetes.io/controller-managed-attach-detach": "true", %q: %q}},
			"status": {"conditions": [{"type": "Ready", "status": "True"}]}}`, node, failover.PromiseAnnotation, promise)
	}
	const claim = `"accessModes": ["ReadWriteOnce"], "storageClassName": ""`
	for _, pod := range []string{"db-0", "db-1"} {
		s.create("/api/v1/persistentvolumes", `{"metadata": {"name": %[1]q}, "spec": {`+claim+`, "capacity": {"storage": "1Gi"}, "csi": {"driver": %[2]q, "volumeHandle": %[1]q}}}`, pod, driver)
		s.create("/api/v1/namespaces/default/persistentvolumeclaims", `{"metadata": {"name": "data-%[1]s"}, "spec": {`+claim+`, "resources": {"requests": {"storage": "1Gi"}}, "volumeName": %[1]q}}`, pod)
	}
	s.create("/apis/apps/v1/namespaces/default/statefulsets", `{"metadata": {"name": "db"}, "spec": {"replicas": 2, "podManagementPolicy": "Parallel",
		"selector": {"matchLabels": {"app": "db"}}, "template": {"metadata": {"labels": {"app": "db"}}, "spec": {"containers": [{"name": "db", "image": "none"}]}},
		"volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": {%s, "resources": {"requests": {"storage": "1Gi"}}}}]}}`, claim)
	testwait.For(t, "n1 to use the volumes", patience, func() error {
		const name = "kubernetes.io/csi/" + driver + "^"
		return api.Do(t.Context(), http.MethodPatch, apiclient.Nodes.Named("n1")+"/status", object{"status": object{"volumesInUse": []string{name + "db-0", name + "db-1"}}}, nil)
	})
	testwait.For(t, "the volumes on n1", patience, func() error { return s.serve("n1", "[db-0@n1 db-1@n1]") })

	reach := func(want config.FailoverLevel) {
		testwait.For(t, "the stage "+want.String(), patience, func() error {
			c.time = c.time.Add(time.Minute)
			c.pass(t.Context(), map[string]failover.Verdict{"n1": silent(60)})
			c.tasks.Wait()
			var n corev1.Node
			if err := api.Get(t.Context(), apiclient.Nodes, "n1", &n); err != nil || failover.StageOf(n.Spec.Taints) != want || !c.incidents["n1"].done[want] {
				return errors.Join(err, fmt.Errorf("n1 has %v", n.Spec.Taints))
			}
			return nil
		})
	}
	reach(config.FailoverEvict)
	// Even if somebody deletes a pod by force, its volume stays. The event shows that the controller has decided so.
	must.Do(t, api.ForceDelete(t.Context(), apiclient.Pods.In("default"), "db-1"))
	testwait.For(t, "the controller to refuse db-1's volume to n2", patience, func() error {
		events, err := apiclient.List[corev1.Event](t.Context(), api, "/api/v1/events", url.Values{"fieldSelector": {"reason=FailedAttachVolume,involvedObject.name=db-1"}})
		if len(events) == 0 {
			err = errors.Join(err, errors.New("there is no event"))
		}
		return errors.Join(err, s.serve("n2", "[db-0@n1 db-1@n1]"))
	})

	c.proven = true
	reach(config.FailoverFence)
	began := time.Now()
	testwait.For(t, "the volumes on n2", patience, func() error { return s.serve("n2", "[db-0@n2 db-1@n2]") })
	t.Logf("measure: the volumes have moved after %.1fs", time.Since(began).Seconds())
}

// storage plays the parts around the controller manager.
type storage struct {
	t   *testing.T
	api *apiclient.Client
}

func (s storage) create(r apiclient.Resource, format string, args ...any) {
	s.t.Helper()
	testwait.For(s.t, string(r), patience, func() error {
		return apiclient.Ignore(s.api.Create(s.t.Context(), r, json.RawMessage(fmt.Sprintf(format, args...)), nil), http.StatusConflict)
	})
}

// serve binds new pods to a node, as a scheduler would, and does the work of a CSI driver's external attacher. It
// returns nil if the attachments are as wanted, and at rest.
func (s storage) serve(node, want string) error {
	ctx := s.t.Context()
	pods, err := apiclient.List[corev1.Pod](ctx, s.api, apiclient.Pods, url.Values{"fieldSelector": {"spec.nodeName="}})
	errs := []error{err}
	for _, p := range pods {
		errs = append(errs, s.api.Do(ctx, http.MethodPost, apiclient.Pods.In(p.Namespace).Named(p.Name)+"/binding", object{"metadata": object{"name": p.Name}, "target": object{"name": node}}, nil))
	}
	all, err := apiclient.List[storagev1.VolumeAttachment](ctx, s.api, attachments, nil)
	var got []string
	for _, a := range all {
		state := ""
		switch {
		case a.DeletionTimestamp != nil:
			state = ":detaching"
			errs = append(errs, s.api.Patch(ctx, attachments, a.Name, object{"metadata": object{"finalizers": nil}}))
		case !a.Status.Attached:
			state = ":attaching"
			errs = append(errs, s.api.Patch(ctx, attachments, a.Name, object{"metadata": object{"finalizers": []string{driver + "/attacher"}}}),
				s.api.Do(ctx, http.MethodPatch, attachments.Named(a.Name)+"/status", object{"status": object{"attached": true}}, nil))
		}
		got = append(got, *a.Spec.Source.PersistentVolumeName+"@"+a.Spec.NodeName+state)
	}
	if slices.Sort(got); fmt.Sprint(got) != want {
		errs = append(errs, fmt.Errorf("the attachments are %v", got))
	}
	return errors.Join(append(errs, err)...)
}

// startKubernetes starts an API server and the controllers of StatefulSets and volumes, and returns a kubeconfig.
func startKubernetes(t *testing.T) string {
	s := apiserver.Start(t, "--disable-admission-plugins=ServiceAccount,TaintNodesByCondition")
	s.Run(t, "kube-controller-manager", "--kubeconfig="+s.Kubeconfig, "--leader-elect=false", "--secure-port=0", "--flex-volume-plugin-dir="+t.TempDir(),
		"--controllers=statefulset-controller,persistentvolume-binder-controller,persistentvolume-attach-detach-controller")
	return s.Kubeconfig
}
