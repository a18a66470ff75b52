//go:build lab

package packages

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/whole"
)

// A host of the lab can only change the sysctls of its network.
const describedMachines = `apiVersion: hactl/v1
kind: Cluster
name: prod
ssh: {user: admin}
kubelet: {maxPods: 70}
sysctls: {net.core.somaxconn: 1001}
masters:
  - {name: m1, address: %s}
  - {name: m2, address: %s, labels: {topology.kubernetes.io/zone: b}, taints: [db:PreferNoSchedule], kubelet: {maxPods: 60}}
  - {name: m3, address: %s}
workers:
  - {name: w1, address: %s, kubelet: {maxPods: 50}, sysctls: {net.core.somaxconn: 1002}}
images: {mirror: %q}
apiServer:
  tokenAuthFile: tokens.csv
  extraArgs: {audit-policy-file: audit.yaml, admission-control-config-file: admission/all.yaml}
singletons:
  - {name: kube-scheduler, extraArgs: {config: scheduler.yaml}}
  - {name: kube-controller-manager}
etcd: {backup: {s3: {credentialsFile: ./s3-keys}}}
addons:
  metrics: {enabled: false}
`

// ownNetwork continues describedMachines.
const ownNetwork = `  network: {enabled: false}
  flannel: {files: [flannel.json]}
`

// describedFiles are those that describedMachines names.
var describedFiles = map[string]string{
	"tokens.csv":         "first-token,ada,1\n",
	"s3-keys":            "[default]\naws_access_key_id = id\naws_secret_access_key = s3cret\n",
	"audit.yaml":         "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Metadata, users: [ada]}]",
	"admission/all.yaml": "apiVersion: apiserver.config.k8s.io/v1\nkind: AdmissionConfiguration\nplugins: [{name: PodSecurity, path: pods.yaml}]",
	"admission/pods.yaml": "apiVersion: pod-security.admission.config.k8s.io/v1\nkind: PodSecurityConfiguration\n" +
		"defaults: {warn: restricted}\nexemptions: {namespaces: [kube-system]}",
	"scheduler.yaml": "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n" +
		"clientConnection: {kubeconfig: /etc/kubernetes/scheduler.conf}\nprofiles: [{schedulerName: default-scheduler}, {schedulerName: first}]",
}

// describe gives the desk cluster.yaml and its files. The built-in network's manifests stand for a plugin of one's own.
func (s site) describe(file string) {
	desk := s.named("desk")
	s.must("desk", "mkdir /root/admission")
	for name, text := range describedFiles {
		s.write(desk, "/root/"+name, []byte(text), 0o644)
	}
	objects := must.Get(builtin.Render(config.AddonNetwork, must.Get(config.Parse("cluster.yaml", []byte(file)))(s.t)))(s.t)
	s.write(desk, "/root/flannel.json", must.Get(json.Marshal(map[string]any{"apiVersion": "v1", "kind": "List", "items": objects}))(s.t), 0o644)
	s.write(desk, "/root/cluster.yaml", []byte(file+ownNetwork), 0o644)
}

// followsFiles checks that the programs on m2 do what describedFiles say, with a token and a scheduler of this name.
func (s site) followsFiles(name string) {
	direct := fmt.Sprintf("%s--server https://%s:6444 ", kubectl, s.Host(2).Address())
	s.says("m2", direct+"--kubeconfig /dev/null --certificate-authority /etc/kubernetes/pki/ca.crt --token "+name+"-token auth whoami", "ada")
	s.says("m2", "tail -n 1 "+kube.AuditLog(layout.Layout{}), `"username":"ada"`)
	s.says("m2", direct+`run `+name+` --image `+images.PodworkName+` --dry-run=server 2>&1`, `PodSecurity "restricted`)
	s.must("m2", kubectl+`run `+name+` --image `+images.PodworkName+` --overrides '{"spec": {"schedulerName": "`+name+`"}}' -- serve :80`)
	s.says("m2", kubectl+"get pod "+name, "Running")
	s.must("m2", "grep -r 'schedulerName: "+name+"' /etc/hactl/applied && grep -r s3cret /etc/hactl/applied")
	s.must("m2", "test $(find /etc/hactl/applied -type f -perm 600 | wc -l) = 6 && test $(find /etc/hactl/applied -type f | wc -l) = 6")
	s.must("w1", "test ! -e /etc/hactl/applied")
}

// processes returns the main processes of units on the masters.
func (s site) processes(units string) (pids []string) {
	for _, name := range []string{"m1", "m2", "m3"} {
		pids = append(pids, s.must(name, "systemctl show --value -p MainPID "+units))
	}
	return pids
}

// changeFile edits a file at the desk and applies it. Of the units, only its reader may restart.
func (s site) changeFile(file, reader string) {
	others := strings.Replace("hactl-etcd kube-apiserver podmaster@kube-scheduler podmaster@kube-controller-manager", reader, "", 1)
	readers, rest := s.processes(reader), s.processes(others)
	s.must("desk", atDesk("sed -i s/first/second/ "+file+"; "+applyAll+"--dry-run >plan 2>&1; cat plan; grep '/root/"+file+": copy to m1, m2, m3' plan"))
	s.must("m1", "! grep -r second /etc/hactl/applied/masters/*/*"+file)
	s.must("desk", atDesk(applyAll))
	if now := s.processes(reader); now[0] == readers[0] || now[1] == readers[1] || now[2] == readers[2] {
		s.t.Errorf("%s was %q, and is %q", reader, readers, now)
	}
	if now := s.processes(others); !slices.Equal(now, rest) {
		s.t.Errorf("%s were %q, and are %q", others, rest, now)
	}
}

// TestAnEmptyMachineBecomesTheSameNode gives the machines settings, files and a network plugin of the user's own, changes them,
// and erases a master and a worker.
func TestAnEmptyMachineBecomesTheSameNode(t *testing.T) {
	_, s := setOutWith(t, allPackages(t), hosts.Config{})
	all := s.named("m1", "m2", "m3", "w1")
	file := fmt.Sprintf(describedMachines, all[0].Address(), all[1].Address(), all[2].Address(), all[3].Address(), images.Mirror)
	have := func(s site, maxPods string) {
		s.says("desk", atDesk("kubectl get nodes -o jsonpath={..capacity.pods}"), maxPods)
		s.says("desk", atDesk("kubectl get nodes -l topology.kubernetes.io/zone=b -o jsonpath={..taints[*].key}"), "db")
		s.must("m2", "grep -x 1001 /proc/sys/net/core/somaxconn")
		s.must("w1", "grep -x 1002 /proc/sys/net/core/somaxconn")
	}
	kubelets := func(s site) (pids string) {
		for _, name := range []string{"m2", "m3", "w1"} {
			pids += s.must(name, "systemctl show -p MainPID kubelet")
		}
		return pids
	}
	const changed = "sed -i 's/^kubelet: .*/kubelet: {%s}/' cluster.yaml; " + applyAll
	if !s.walk([]step{
		{"a cluster", func(s site) {
			s.serve(must.Get(whole.Images(file))(s.t)...)
			s.furnish()
			s.admit(all)
			s.trust()
			s.describe(file)
			s.must("desk", atDesk(applyAll))
			s.must("m1", kubectl+"wait --for=condition=Ready --timeout=0 nodes --all")
			have(s, "70 60 70 50")
		}},
	}) {
		return
	}
	s.try([]step{
		{"the files", func(s site) { s.followsFiles("first") }},
		{"a broken file", func(s site) {
			before := s.processes("kube-apiserver")
			s.refuses("sed s/Metadata/Much/ audit.yaml >much.yaml; sed s/audit.yaml/much.yaml/ cluster.yaml >wrong.yaml; "+applyAll+"-f wrong.yaml",
				"Much", "nothing was changed")
			if now := s.processes("kube-apiserver"); !slices.Equal(now, before) {
				s.t.Errorf("the API servers were %q, and are %q", before, now)
			}
		}},
		{"a changed file of the scheduler", func(s site) { s.changeFile("scheduler.yaml", "podmaster@kube-scheduler") }},
		{"a changed file of the API server", func(s site) { s.changeFile("tokens.csv", "kube-apiserver") }},
	})
	s.walk([]step{
		{"a sysctl that the kernel lacks", func(s site) {
			s.refuses("sed s/somaxconn/somaxcon/ cluster.yaml >wrong.yaml; "+applyAll+"-f wrong.yaml", "its kernel has no /proc/sys/net/core/somaxcon")
		}},
		{"a setting with which no kubelet starts", func(s site) {
			before := kubelets(s)
			s.refuses(fmt.Sprintf(changed, "maxPods: 70, featureGates: {NoSuchGate: true}"), "has not come back", "its former settings again")
			s.says("m1", "systemctl is-active kubelet", "active")
			if now := kubelets(s); now != before {
				s.t.Errorf("the other kubelets were %s, and are %s", before, now)
			}
		}},
		{"a change", func(s site) {
			s.must("desk", atDesk(fmt.Sprintf(changed, "maxPods: 80, podPidsLimit: 4096")))
			have(s, "80 60 80 50")
			s.must("w1", "grep -x 'podPidsLimit: 4096' /var/lib/kubelet/config.yaml")
		}},
		{"a master and a worker are erased", func(s site) {
			for _, h := range s.named("m2", "w1") {
				s.ok(h.Erase(s.t.Context()))
				s.ok(h.PowerOn(s.t.Context()))
			}
			s.admit(s.named("m2", "w1"))
			s.trust()
			s.says("m1", kubectl+"get node w1", "NotReady") // until then, the name is another machine's
			s.must("desk", atDesk(applyAll+"--yes --rejoin w1"))
			have(s, "80 60 80 50")
			s.on(s.named("m2", "w1"), "grep -x 'podPidsLimit: 4096' /var/lib/kubelet/config.yaml")
			s.followsFiles("second")
			s.says("desk", atDesk(applyAll+"2>&1"), "nothing to do")
		}},
	})
}
