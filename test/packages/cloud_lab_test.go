//go:build lab

package packages

import (
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/testwait"
	"github.com/hactl/hactl/test/whole"
)

const (
	cloudCluster = `apiVersion: hactl/v1
kind: Cluster
name: %s
ssh: {user: admin}
cloudProvider: external
masters: [{name: %s, address: %s}]
images: {mirror: "` + images.Mirror + `"}
addons:
  metrics: {enabled: false}
  storage: {enabled: true}
`
	// The controller is the hardest kind to start: it needs the pod network and the cluster's DNS.
	cloudAddon = `apiVersion: v1
kind: ConfigMap
metadata: {name: instances, namespace: kube-system}
data: {m1: '%s', w1: '%s'}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: cloud, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: cloud}
rules: [{apiGroups: [""], resources: [nodes, nodes/status, events, configmaps], verbs: ["*"]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: cloud}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cloud}
subjects: [{kind: ServiceAccount, name: cloud, namespace: kube-system}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cloud, namespace: kube-system}
spec:
  selector: {matchLabels: {app: cloud}}
  template:
    metadata: {labels: {app: cloud}}
    spec:
      serviceAccountName: cloud
      nodeSelector: {kubernetes.io/hostname: m1}
      tolerations: [{key: node.cloudprovider.kubernetes.io/uninitialized, operator: Exists}, {key: node-role.kubernetes.io/control-plane, operator: Exists}]
      containers:
        - name: cloud
          image: hactl.test/cloud:1
          args: [--cloud-provider=lab, --secure-port=0, --leader-elect=false, --controllers=cloud-node, --controllers=cloud-node-lifecycle]
          env: [{name: KUBERNETES_SERVICE_HOST, value: kubernetes.default.svc}]
`
)

// instance describes a machine behind NAT, as test/images/cloud reads it.
func instance(id int, name string, address any) string {
	return fmt.Sprintf(`{"providerID": "lab://%[1]d", "zone": "zone-%[1]d", "nodeAddresses": [{"type": "InternalIP", "address": "%[3]s"}, `+
		`{"type": "ExternalIP", "address": "203.0.113.%[1]d"}, {"type": "InternalDNS", "address": "%[2]s.cloud.test"}]}`, id, name, address)
}

// isInstance waits until a node has all that instance gives it, also in its serving certificate.
func (s site) isInstance(id int, name string) {
	external := fmt.Sprint("203.0.113.", id)
	s.says("desk", atDesk("kubectl get node "+name+` -o jsonpath='{.spec.providerID} {..topology\.kubernetes\.io/zone} {..addresses[*].address}'`),
		fmt.Sprintf("lab://%[1]d zone-%[1]d %s %s %s.cloud.test", id, s.named(name)[0].Address(), external, name))
	testwait.For(s.t, "the serving certificate of "+name, patience, func() error {
		text, _ := s.sh(name, "cat /var/lib/kubelet/pki/kubelet-server-current.pem")
		pair, err := tls.X509KeyPair([]byte(text), []byte(text))
		if err != nil {
			return err
		}
		return errors.Join(pair.Leaf.VerifyHostname(external), pair.Leaf.VerifyHostname(name+".cloud.test"))
	})
	pod := s.must("desk", atDesk("kubectl -n kube-system get pods -o name -l k8s-app=kube-proxy --field-selector spec.nodeName="+name))
	s.says("desk", atDesk("kubectl -n kube-system logs "+pod), "Proxier")
}

// TestACloudController creates a cluster with one, replaces the worker's instance, and creates a cluster without one.
func TestACloudController(t *testing.T) {
	_, s := setOutWith(t, allPackages(t), hosts.Config{})
	all := s.named("m1", "w1", "m2")
	file := fmt.Sprintf(cloudCluster, "prod", "m1", all[0].Address()) +
		fmt.Sprintf("  cloud: {files: [cloud.yaml]}\nworkers: [{name: w1, address: %s}]\n", all[1].Address())
	put := func(s site, name, text string) { s.write(s.named("desk"), "/root/"+name, []byte(text), 0o644) }
	setWorker := func(s site, instance string) {
		s.must("desk", atDesk("kubectl -n kube-system create configmap changed-instances --dry-run=client -o yaml "+
			"--from-literal='w1="+instance+"' | kubectl apply -f -"))
	}
	explain := func(s site) {
		if s.t.Failed() {
			out, _ := s.sh("m1", strings.ReplaceAll(`K get nodes,csr,pods -A -o wide; K -n kube-system logs deploy/cloud --tail 30
				journalctl -u hactl-agent | grep -i 'serving\|polic' | tail -n 30`, "K ", kubectl))
			s.t.Log(out)
		}
	}
	isUp := s.walk([]step{{"one apply", func(s site) {
		defer explain(s)
		controller := images.Image{
			Name: "hactl.test/cloud:1", Programs: map[string]images.Source{"/cloud": images.From(programs.Cloud, "cloud")}, Entrypoint: []string{"/cloud"},
		}
		s.serve(must.Get(whole.Images(file, controller))(s.t)...)
		s.furnish()
		s.admit(all)
		s.trust()
		put(s, "cluster.yaml", file)
		put(s, "cloud.yaml", fmt.Sprintf(cloudAddon, instance(1, "m1", all[0].Address()), instance(2, "w1", all[1].Address())))
		s.must("desk", atDesk(applyAll+"\nkubectl -n local-path-storage wait --for=condition=Ready --timeout=0 pods --all"))
	}}})
	if !isUp {
		return
	}
	s.try([]step{
		{"the nodes are the cloud's instances", func(s site) {
			defer explain(s)
			s.isInstance(1, "m1")
			s.isInstance(2, "w1")
			s.must("m1", "! hactl status | grep cloud")
		}},
		{"another instance takes the worker's place", func(s site) {
			defer explain(s)
			setWorker(s, "")
			s.erase("w1")
			s.trust()
			s.says("desk", atDesk("kubectl get node w1 2>&1 || true"), "NotFound")
			setWorker(s, instance(3, "w1", "192.0.2.3")) // the controller refuses a node at another address
			s.refuses(applyAll, "no cloud controller has initialized w1,")
			setWorker(s, instance(3, "w1", all[1].Address()))
			s.must("desk", atDesk("kubectl annotate node w1 changed=true\n"+applyAll)) // the controller would try again minutes later
			s.isInstance(3, "w1")
		}},
		{"no controller comes", func(s site) {
			put(s, "bare.yaml", fmt.Sprintf(cloudCluster, "bare", "m2", all[2].Address()))
			s.refuses("unset KUBECONFIG; "+applyAll+"-f bare.yaml", "no cloud controller has initialized m2,", "the first of your own add-ons")
			s.says("m2", "hactl status || true", "no cloud controller has initialized m2,")
		}},
	})
}
