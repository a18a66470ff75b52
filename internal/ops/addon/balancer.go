package addon

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/stored"
	"github.com/hactl/hactl/internal/ops/connect"
)

// nodeBalancer is where built-in DaemonSets reach the API, unless a patch says otherwise.
const nodeBalancer = "127.0.0.1"

// kubeadmsProxy returns the kubeconfig that kubeadm has given its kube-proxy; empty: there is none.
func kubeadmsProxy(ctx context.Context, l layout.Layout) (string, error) {
	api, err := connect.API(l)
	if err != nil {
		return "", err
	}
	defer api.Close()
	var settings corev1.ConfigMap
	err = api.Get(ctx, apiclient.ConfigMaps.System(), "kube-proxy", &settings)
	if err != nil && !apiclient.Is(err, http.StatusNotFound) {
		return "", fmt.Errorf("read the ConfigMap kube-proxy: %w", err)
	}
	return settings.Data["kubeconfig.conf"], nil
}

var serverLine = regexp.MustCompile(`(?m)^\s*server: *"?https://([^\s"]+)`)

// checkBalancers refuses a built-in DaemonSet that needs hactl's balancer on its node while the cluster's own
// kube-proxy reaches the API elsewhere. The nodes of an adopted cluster have no such balancer.
func (s *session) checkBalancers(ctx context.Context, objects []*unstructured.Unstructured) error {
	at := slices.IndexFunc(objects, needsBalancer)
	if at < 0 {
		return nil
	}
	kubeconfig, err := s.kubeadmsProxy(ctx, s.Layout)
	server := serverLine.FindStringSubmatch(kubeconfig)
	if server == nil || strings.HasPrefix(server[1], nodeBalancer+":") || strings.HasPrefix(server[1], "localhost:") {
		return err
	}
	return exitcode.Errorf(exitcode.Refused, "the pods of DaemonSet %s would look for the API at %s, but kubeadm's nodes have no balancer there: "+
		"their kube-proxy uses %s",
		objects[at].GetName(), nodeBalancer, plain.Text(server[1])).
		WithHint("set KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT to that address in addons.%s.patches, as docs/adopt.md shows", s.Name)
}

func needsBalancer(o *unstructured.Unstructured) bool {
	for _, container := range stored.Items(o.Object, "spec", "template", "spec", "containers") {
		for _, variable := range stored.Items(container, "env") {
			if variable["name"] == "KUBERNETES_SERVICE_HOST" && variable["value"] == nodeBalancer {
				return true
			}
		}
	}
	return false
}
