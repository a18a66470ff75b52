package builtin

import (
	"bytes"
	"compress/gzip"
	"embed"
	"fmt"
	"io"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	kjson "sigs.k8s.io/json"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/config"
)

func storage(c *config.Cluster) (any, error) {
	text, err := toJSON(map[string]any{"nodePathMap": []any{
		map[string]any{"node": "DEFAULT_PATH_FOR_NON_LISTED_NODES", "paths": []string{c.Addons.Storage.Dir()}},
	}})
	return map[string]any{"Config": text}, err
}

func loadBalancer(c *config.Cluster) (any, error) {
	var ranges []string
	for _, r := range c.Addons.LoadBalancer.Ranges() {
		ranges = append(ranges, r.String())
	}
	return map[string]any{
		"Ranges": ranges, "BGP": c.Addons.LoadBalancer.BGP, "Gossip": config.SpeakerPort, "Health": config.SpeakerHealthPort,
		"Port": c.FrontDoor.Port, "Accounts": []string{"controller", "speaker"}, "Label": addons.Label,
		"Webhooks": []struct{ Kind, Resource, Version, Also string }{
			{"bgppeer", "bgppeers", "v1beta2", "UPDATE"},
			{"bfdprofile", "bfdprofiles", "v1beta1", "DELETE"},
			{"bgpadvertisement", "bgpadvertisements", "v1beta1", "UPDATE"},
			{"community", "communities", "v1beta1", "UPDATE"},
			{"ipaddresspool", "ipaddresspools", "v1beta1", "UPDATE"},
			{"l2advertisement", "l2advertisements", "v1beta1", "UPDATE"},
		},
	}, nil
}

func ingress(c *config.Cluster) (any, error) {
	in, onNodes := c.Addons.Ingress, !c.Addons.LoadBalancer.On()
	service, publish := "traefik", true
	if onNodes && !in.CloudBalancer {
		service = "traefik-nodes" // another name, because the class of a Service cannot change
		// Traefik would prefer the Service to an address that a patch has chosen.
		publish = !slices.ContainsFunc(in.Patches, func(p config.Patch) bool { return strings.Contains(strings.ToLower(p.Patch), ".ingressendpoint.") })
	}
	return map[string]any{
		"OnNodes": onNodes, "Gateway": !in.WithoutGatewayAPI, "Service": service, "Publish": publish, "ProxyFrom": strings.Join(in.ProxyProtocolFrom, ","),
	}, nil
}

// crds are upstream's, without their descriptions. crds/NOTICE names their sources.
//
//go:embed crds/*.gz
var crds embed.FS

// definitions returns the CRDs of an add-on.
func definitions(name string, c *config.Cluster) (all []*unstructured.Unstructured, err error) {
	projects := map[string][]string{config.AddonLoadBalancer: {"metallb"}, config.AddonIngress: {"traefik"}}[name]
	if name == config.AddonIngress && !c.Addons.Ingress.WithoutGatewayAPI {
		projects = append(projects, "gateway-api")
	}
	for _, project := range projects {
		objects, err := definitionsOf(project)
		if err != nil {
			return nil, fmt.Errorf("CRDs of %s: %w", project, err)
		}
		all = append(all, objects...)
	}
	return all, nil
}

func definitionsOf(project string) ([]*unstructured.Unstructured, error) {
	packed, err := crds.ReadFile("crds/" + project + ".json.gz")
	if err != nil {
		return nil, err
	}
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	var list []map[string]any
	err = kjson.UnmarshalCaseSensitivePreserveInts(text, &list)
	objects := make([]*unstructured.Unstructured, len(list))
	for i, o := range list {
		objects[i] = &unstructured.Unstructured{Object: o}
	}
	return objects, err
}

// helperOf returns the pod that the provisioner of volumes starts if o is its ConfigMap, and otherwise an empty one.
func helperOf(o *unstructured.Unstructured) (corev1.PodSpec, error) {
	var pod corev1.Pod
	text, _, _ := unstructured.NestedString(o.Object, "data", "helperPod.yaml")
	if err := yaml.Unmarshal([]byte(text), &pod); err != nil {
		return pod.Spec, fmt.Errorf("helperPod.yaml in ConfigMap %s: %w", o.GetName(), err)
	}
	return pod.Spec, nil
}
