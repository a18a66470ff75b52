package kubetasks

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/test/must"
)

func TestTheIngressHasTheAddressesOfTheNodesThatServe(t *testing.T) {
	node := func(name string, addresses ...string) string {
		for i, a := range addresses {
			kind, address, _ := strings.Cut(a, " ")
			addresses[i] = fmt.Sprintf(`{"type": %q, "address": %q}`, kind, address)
		}
		return fmt.Sprintf(`{"metadata": {"name": %q}, "status": {"addresses": [%s]}}`, name, strings.Join(addresses, ","))
	}
	nodes := []string{
		node("a", "InternalIP 10.0.0.2", "InternalIP fd00::2", "Hostname a"), node("b", "InternalIP 10.0.0.1"),
		node("nat1", "InternalIP 10.0.0.3", "ExternalIP 192.0.2.1", "ExternalIP 2001:db8::1"), node("nat2", "ExternalIP 192.0.2.1"),
	}
	var many []string
	for i := range 30 {
		many, nodes = append(many, fmt.Sprint("n", i)), append(nodes, node(fmt.Sprint("n", i), fmt.Sprint("InternalIP 10.0.1.", 100+i)))
	}
	slice := func(family string, names ...string) string {
		endpoints := []string{`{"nodeName": "b", "conditions": {"ready": false}}`}
		for _, name := range names {
			endpoints = append(endpoints, fmt.Sprintf(`{"nodeName": %q, "conditions": {"ready": true}}`, name))
		}
		return fmt.Sprintf(`{"addressType": %q, "endpoints": [%s]}`, family, strings.Join(endpoints, ","))
	}

	var service corev1.Service
	var endpoints string
	var writes int
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch name := path.Base(r.URL.Path); {
		case r.URL.Query().Has("watch"):
			fmt.Fprint(w, `{"type": "ADDED", "object": {}} {"type": "MODIFIED", "object": {}}`)
		case name == "endpointslices":
			fmt.Fprintf(w, `{"items": [%s]}`, endpoints)
		case name == "nodes":
			fmt.Fprintf(w, `{"items": [%s]}`, strings.Join(nodes, ","))
		case name == "status":
			writes++
			must.Do(t, json.NewDecoder(r.Body).Decode(&service))
		default:
			must.Do(t, json.NewEncoder(w).Encode(service))
		}
	}))
	defer server.Close()
	for _, step := range []struct {
		name, endpoints, endsWith string
		count, writes             int
	}{
		{"one is not ready", slice("IPv4", "a"), "10.0.0.2", 1, 1},
		{"two slices", slice("IPv4", "a") + "," + slice("IPv4", "b"), "10.0.0.1 10.0.0.2", 2, 1},
		{"the same again", slice("IPv4", "b", "a"), "10.0.0.1 10.0.0.2", 2, 0},
		{"none is ready", slice("IPv4"), "10.0.0.1 10.0.0.2", 2, 0},
		{"only a deleted node", slice("IPv4", "gone"), "10.0.0.1 10.0.0.2", 2, 0},
		{"dual stack", slice("IPv4", "a") + "," + slice("IPv6", "a"), "10.0.0.2 fd00::2", 2, 1},
		{"external addresses", slice("IPv4", "a", "nat1", "nat2"), "192.0.2.1", 1, 1},
		{"a large cluster", slice("IPv4", many...), "10.0.1.124", 25, 1},
	} {
		endpoints, writes = step.endpoints, 0
		must.Do(t, followIngress(t.Context(), apiclient.Over(server.Client(), server.URL)))
		var got []string
		for _, in := range service.Status.LoadBalancer.Ingress {
			if got = append(got, in.IP); *in.IPMode != corev1.LoadBalancerIPModeProxy {
				t.Errorf("%s: kube-proxy would take over %s", step.name, in.IP)
			}
		}
		if len(got) != step.count || !strings.HasSuffix(strings.Join(got, " "), step.endsWith) || writes != step.writes {
			t.Errorf("%s: %v after %d writes", step.name, got, writes)
		}
	}
}
