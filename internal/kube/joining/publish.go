package joining

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/pki"
)

// The ConfigMap that nodes read, and its keys.
const (
	ConfigMap     = "hactl-nodes"
	KeyCluster    = "cluster.yaml" // the part of the configuration that a node's balancer needs
	KeyCA         = "ca.crt"       // the CA of the API servers; two of them while it is being replaced
	KeySigner     = "signer.crt"   // the CA that currently signs nodes' certificates
	KeyVersion    = "version"      // of Kubernetes; the emulated one until an upgrade is finalized
	KubeletConfig = "kubelet-config"
	KeyKubelet    = "kubelet" // the KubeletConfiguration for all nodes
)

// managed is the label of objects that hactl keeps up to date. Objects without it belong to
// somebody else.
const managed = "app.kubernetes.io/managed-by"

var configMaps = apiclient.ConfigMaps.System()

// CA has the cluster's CAs for nodes, in PEM.
type CA struct{ Trusted, Signer []byte }

// ReadCA reads the CAs from a master's PKI directory.
func ReadCA(dir string) (ca CA, err error) {
	if ca.Trusted, err = os.ReadFile(filepath.Join(dir, "ca.crt")); err != nil {
		return ca, err
	}
	ca.Signer, err = os.ReadFile(filepath.Join(dir, pki.SignerFile))
	if errors.Is(err, fs.ErrNotExist) { // the agent is from an older release
		ca.Signer, err = ca.Trusted, nil
	}
	return ca, err
}

// Publish writes what nodes, and machines with a token, can read about the cluster. It creates
// missing objects, and only updates those that hactl manages.
func Publish(ctx context.Context, api *apiclient.Client, c *config.Cluster, ca CA) error {
	forNodes, err := forNodes(c)
	if err != nil {
		return err
	}
	kubelet, err := yaml.Marshal(kubeletConfiguration(c.Kubernetes))
	if err != nil {
		return err
	}
	kubeadm, err := yaml.Marshal(kubeadmConfiguration(c))
	if err != nil {
		return err
	}
	follow := map[string]string{KeyCluster: string(forNodes), KeyCA: string(ca.Trusted), KeySigner: string(ca.Signer), KeyVersion: c.Kubernetes.Effective()}
	if s := SettingsOf(c); s != nil {
		text, err := json.Marshal(s)
		if err != nil {
			return err
		}
		follow[KeySettings] = string(text)
	}
	if c.Tunnels() {
		if follow[KeyTunnel], err = TunnelSettings(c); err != nil {
			return err
		}
	}
	for _, m := range []struct {
		name string
		data map[string]string
		keep bool // update it, too, instead of only creating it
	}{
		{ConfigMap, follow, true},
		{KubeletConfig, map[string]string{KeyKubelet: string(kubelet)}, false}, // administrators may change it
		{"kubeadm-config", map[string]string{"ClusterConfiguration": string(kubeadm)}, true},
	} {
		if err := publish(ctx, api, m.name, m.data, m.keep); err != nil {
			return fmt.Errorf("publish ConfigMap %s for nodes: %w", m.name, err)
		}
	}
	for _, r := range rights() {
		err := api.Get(ctx, r.resource, r.name, nil)
		if apiclient.Is(err, http.StatusNotFound) {
			err = api.Create(ctx, r.resource, r.object, nil)
		}
		if err != nil && !apiclient.Is(err, http.StatusConflict) { // conflict: another master was faster
			return fmt.Errorf("let nodes read their configuration: %s: %w", r.name, err)
		}
	}
	return nil
}

func publish(ctx context.Context, api *apiclient.Client, name string, data map[string]string, keep bool) error {
	err := publishOnce(ctx, api, name, data, keep)
	if apiclient.Is(err, http.StatusConflict) { // PublishSenders may have written, which leaves the other keys as they were
		err = publishOnce(ctx, api, name, data, keep)
	}
	return apiclient.Ignore(err, http.StatusConflict) // another master was faster
}

func publishOnce(ctx context.Context, api *apiclient.Client, name string, data map[string]string, keep bool) error {
	want := corev1.ConfigMap{Name: name, Labels: map[string]string{managed: "hactl"}, Data: data}
	var have corev1.ConfigMap
	err := api.Get(ctx, configMaps, name, &have)
	if senders, ok := have.Data[KeySenders]; ok {
		data[KeySenders] = senders
	}
	switch {
	case apiclient.Is(err, http.StatusNotFound):
		err = api.Create(ctx, configMaps, want, nil)
	case err != nil || !keep || maps.Equal(have.Data, data):
	case have.Labels[managed] != "hactl" && name != ConfigMap: // it is kubeadm's, or the administrator's
	case have.Immutable != nil && *have.Immutable:
		if err = api.Delete(ctx, configMaps, name); err == nil {
			err = api.Create(ctx, configMaps, want, nil)
		}
	default:
		want.ResourceVersion, want.Labels = have.ResourceVersion, have.Labels
		err = api.Write(ctx, http.MethodPut, configMaps.Named(name), want, nil)
	}
	return err
}

type object = map[string]any

// Mark is the beginning of the configuration that the masters publish for nodes. It tells a worker
// that the file was not written by a user.
const Mark = "# The masters, as they say themselves"

// forNodes returns a configuration that is sufficient for a balancer to find the API servers. It
// only has fields that every release supports.
func forNodes(c *config.Cluster) ([]byte, error) {
	masters := []object{}
	for _, m := range c.Masters {
		masters = append(masters, object{"name": m.Name, "address": m.Address})
	}
	check := c.LoadBalancer.Check
	o := object{
		"apiVersion": config.V1Alpha1, "kind": c.Kind, "name": c.Name, "masters": masters,
		"frontDoor": object{"port": c.FrontDoor.Port}, "apiServer": object{"port": c.APIServer.Port},
		"loadBalancer": object{"check": object{"every": check.Every.String(), "timeout": check.Timeout.String(), "rise": check.Rise, "fall": check.Fall}},
	}
	text, err := yaml.Marshal(o)
	if _, invalid := config.Parse(KeyCluster, text); invalid != nil && err == nil {
		// The masters' addresses do not go with the default ranges: they are IPv6, or inside of one.
		services, _, _ := strings.Cut(c.Kubernetes.ServiceCIDR, ",")
		pods, _, _ := strings.Cut(c.Kubernetes.ClusterCIDR, ",")
		o["kubernetes"] = object{"serviceCIDR": services, "clusterCIDR": pods}
		text, err = yaml.Marshal(o)
	}
	if err != nil {
		return nil, err
	}
	return append([]byte(Mark+"; hactl config fetch updates this file.\n"), text...), nil
}

// kubeletConfiguration returns the settings that all kubelets share. Each machine adds those for
// its container runtime.
func kubeletConfiguration(k config.Kubernetes) object {
	o := object{
		"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
		"authentication": object{
			"anonymous": object{"enabled": false}, "webhook": object{"enabled": true},
			"x509": object{"clientCAFile": "/etc/kubernetes/pki/ca.crt"},
		},
		"authorization": object{"mode": "Webhook"},
		"cgroupDriver":  "systemd",
		"clusterDomain": k.ClusterDomain,
		"staticPodPath": "/etc/kubernetes/manifests",
		"tlsMinVersion": "VersionTLS12",
		// Both certificates are renewed before they expire.
		"rotateCertificates": true, "serverTLSBootstrap": true,
	}
	if dns, ok := k.DNSAddress(); ok {
		o["clusterDNS"] = []string{dns.String()}
	}
	return o
}

// kubeadmConfiguration returns what `kubeadm join` needs.
func kubeadmConfiguration(c *config.Cluster) object {
	o := object{
		"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": "ClusterConfiguration",
		"clusterName": c.Name, "kubernetesVersion": c.Kubernetes.Effective(), "certificatesDir": "/etc/kubernetes/pki",
		"networking": object{"dnsDomain": c.Kubernetes.ClusterDomain, "serviceSubnet": c.Kubernetes.ServiceCIDR, "podSubnet": c.Kubernetes.ClusterCIDR},
	}
	if c.FrontDoor.Endpoint() != "" {
		o["controlPlaneEndpoint"] = c.EndpointAddress(config.Master{})
	}
	return o
}

type right struct {
	resource apiclient.Resource
	name     string
	object   any
}

// rights allow nodes, and machines with a token, to read what Publish writes, and the latter also
// to check whether there is a node with their name. Tokens for one node may also request a certificate.
func rights() []right {
	readers, getNodes := metav1.ObjectMeta{Name: "hactl:node-configuration"}, metav1.ObjectMeta{Name: "kubeadm:get-nodes"}
	read := func(resource string, names ...string) []rbacv1.PolicyRule {
		return []rbacv1.PolicyRule{{APIGroups: []string{""}, Resources: []string{resource}, Verbs: []string{"get"}, ResourceNames: names}}
	}
	bind := func(resource apiclient.Resource, name, kind, role string, groups ...string) right {
		b := rbacv1.RoleBinding{ // a ClusterRoleBinding has the same fields
			Name: name, RoleRef: rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: kind, Name: role},
		}
		for _, g := range groups {
			b.Subjects = append(b.Subjects, rbacv1.Subject{APIGroup: rbacv1.GroupName, Kind: "Group", Name: g})
		}
		return right{resource, name, b}
	}
	return []right{
		{apiclient.Roles.System(), readers.Name, rbacv1.Role{ObjectMeta: readers, Rules: read("configmaps", ConfigMap, KubeletConfig, "kubeadm-config")}},
		bind(apiclient.RoleBindings.System(), readers.Name, "Role", readers.Name, group, "system:nodes"),
		{apiclient.ClusterRoles, getNodes.Name, rbacv1.ClusterRole{ObjectMeta: getNodes, Rules: read("nodes")}},
		bind(apiclient.ClusterRoleBindings, getNodes.Name, "ClusterRole", getNodes.Name, group),
		bind(apiclient.RoleBindings.System(), "hactl:one-node:configuration", "Role", readers.Name, oneNodeGroup),
		bind(apiclient.ClusterRoleBindings, "hactl:one-node:get-nodes", "ClusterRole", getNodes.Name, oneNodeGroup),
		bind(apiclient.ClusterRoleBindings, "hactl:one-node:bootstrap", "ClusterRole", "system:node-bootstrapper", oneNodeGroup),
	}
}
