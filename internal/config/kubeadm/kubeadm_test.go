package kubeadm

import (
	"errors"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

// Configuration of an HA cluster, in the formats v1beta4 and v1beta3.
const whole = `
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
nodeRegistration: {name: CP-1.example.com, criSocket: unix:///run/crio/crio.sock}
localAPIEndpoint: {advertiseAddress: 10.0.0.11, bindPort: 6445}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
clusterName: prod
kubernetesVersion: 1.35.4
controlPlaneEndpoint: k8s.example.com:7443
networking: {serviceSubnet: 10.96.0.0/12, podSubnet: 10.128.0.0/14, dnsDomain: k8s.internal}
apiServer:
  certSANs: [k8s.example.com, 192.0.2.10]
  extraArgs: [{name: max-requests-inflight, value: "800"}, {name: feature-gates, value: A=true}, {name: tls-sni-cert-key, value: a}, {name: tls-sni-cert-key, value: b}]
controllerManager: {extraArgs: {node-monitor-grace-period: 20s}}
etcd: {local: {extraArgs: [{name: quota-backend-bytes, value: "4294967296"}, {name: election-timeout, value: "2000"}, {name: snapshot-count, value: "5000"}]}}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
nodeRegistration: {name: cp-2}
controlPlane: {localAPIEndpoint: {advertiseAddress: 10.0.0.12}}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
`

func TestImport(t *testing.T) {
	r := must.Get(Import([]byte(whole)))(t)
	c, left := r.Cluster, r.Left
	text := must.Get(config.Brief(c))(t)
	const want = `apiVersion: hactl/v1alpha1
kind: Cluster
name: prod
masters:
  - name: cp-1
    address: 10.0.0.11
  - name: cp-2
    address: 10.0.0.12
  - name: m3
    address: ""
frontDoor:
  host: k8s.example.com
  port: 7443
  sans:
    - 192.0.2.10
kubernetes:
  version: v1.35.4
  serviceCIDR: 10.96.0.0/12
  clusterCIDR: 10.128.0.0/14
  clusterDomain: k8s.internal
apiServer:
  extraArgs:
    feature-gates: A=true
    max-requests-inflight: "800"
    tls-sni-cert-key: a
singletons:
  - name: kube-scheduler
    ttl: 3s
  - name: kube-controller-manager
    ttl: 3s
    extraArgs:
      node-monitor-grace-period: 20s
etcd:
  election: 2s
  quota: 4Gi
`
	if string(text) != want {
		t.Errorf("got\n%s\nwant\n%s", text, want)
	}
	if got, want := strings.Join(left, " "), "InitConfiguration.nodeRegistration.criSocket "+
		"ClusterConfiguration.apiServer.extraArgs.tls-sni-cert-key ClusterConfiguration.etcd.local.extraArgs.snapshot-count "+
		"KubeletConfiguration"; got != want {
		t.Errorf("left out\n%s\nwant\n%s", got, want)
	}
	if names := c.Unaddressed(); len(names) != 1 || names[0] != "m3" {
		t.Errorf("without an address: %v", names)
	}
	// After the last address is added, it is a valid hactl configuration.
	if _, err := config.Parse("f", []byte(strings.Replace(string(text), `""`, "10.0.0.13", 1))); err != nil {
		t.Error(err)
	}
}

func TestImportOfAMinimalFile(t *testing.T) {
	r, err := Import([]byte("apiVersion: kubeadm.k8s.io/v1beta3\nkind: InitConfiguration\nlocalAPIEndpoint: {advertiseAddress: 10.0.0.11, bindPort: 8443}\n" +
		"---\napiVersion: kubeadm.k8s.io/v1beta3\nkind: ClusterConfiguration\nkubernetesVersion: stable-1\ncontrolPlaneEndpoint: 10.0.0.11\n"))
	must.Do(t, err)
	if c := r.Cluster; c.Name != "kubernetes" || c.FrontDoor.Host != "" || c.FrontDoor.Port != 8443 || c.Kubernetes.Version != config.Default().Kubernetes.Version || len(c.Unaddressed()) != 2 {
		t.Errorf("%+v", c)
	}
	if _, err := Import([]byte("apiVersion: v1\nkind: Pod\n")); !errors.Is(err, ErrNotKubeadm) {
		t.Errorf("a pod: %v", err)
	}
	if _, err := Import([]byte("a: [")); err == nil {
		t.Error("no error for what is no YAML")
	}
}

func FuzzImport(f *testing.F) {
	f.Add([]byte(whole))
	f.Add([]byte("apiVersion: kubeadm.k8s.io/v1beta3\nkind: ClusterConfiguration\napiServer: []\netcd: {local: 1}\nnetworking: {serviceSubnet: {}}"))
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := Import(data)
		if err != nil {
			return
		}
		must.Get(config.Brief(r.Cluster))(t)
	})
}
