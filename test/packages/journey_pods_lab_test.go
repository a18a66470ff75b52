//go:build lab

package packages

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
	"github.com/hactl/hactl/test/whole"
)

// application is a Deployment on the worker, and its Service.
const application = `apiVersion: apps/v1
kind: Deployment
metadata: {name: %[1]s}
spec:
  selector: {matchLabels: {app: %[1]s}}
  template:
    metadata: {labels: {app: %[1]s}}
    spec:
      nodeSelector: {kubernetes.io/hostname: w1}
      containers: [{name: podwork, image: %[2]q, args: [serve, ":8080"]}]
---
apiVersion: v1
kind: Service
metadata: {name: %[1]s}
spec: {selector: {app: %[1]s}, ports: [{port: 80, targetPort: 8080}]}
`

// client is a pod on the given node, from which requests are sent.
const client = `apiVersion: v1
kind: Pod
metadata: {name: client-%[1]s, labels: {on-node: %[1]s}}
spec:
  nodeName: %[1]s
  terminationGracePeriodSeconds: 1
  containers: [{name: busybox, image: %[2]q, imagePullPolicy: IfNotPresent, command: [sleep, "86400"]}]
`

const onlyFromM2 = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: only-from-m2}
spec:
  podSelector: {matchLabels: {app: first}}
  ingress: [{from: [{podSelector: {matchLabels: {on-node: m2}}}]}]
`

// egress lets the client on a node reach DNS, and what one more rule allows.
const egress = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: egress-%[1]s}
spec:
  podSelector: {matchLabels: {on-node: %[1]s}}
  policyTypes: [Egress]
  egress: [{ports: [{port: 53, protocol: UDP}]}, %[2]s]
`

func apply(manifest string) string { return kubectl + "apply -f - <<'END'\n" + manifest + "END\n" }

// fetch returns a command that asks a Service, by its name, from the client on a master. It prints
// "no answer" if that fails, and only fails itself if it cannot enter the pod.
func fetch(master, service string) string {
	return fmt.Sprintf("%sexec client-%s -- sh -c 'timeout 3 wget -qO- http://%s || echo no answer'", kubectl, master, service)
}

// deploy creates an application, which takes the controller manager, the scheduler and a kubelet.
func (s site) deploy(master, name string) {
	s.t.Helper()
	s.must(master, apply(fmt.Sprintf(application, name, images.PodworkName)))
}

// answers waits until an application answers a pod on a master, and that master can read its log.
func (s site) answers(master, name string) {
	s.t.Helper()
	s.must(master, apply(fmt.Sprintf(client, master, images.BusyboxName)))
	s.says(master, fetch(master, name), "this is "+name)
	s.prints(master, kubectl+"logs deployment/"+name, " serves")
}

// A policy blocks one client and not the other, until it is deleted.
func (j *journey) policy(s site) {
	s.answers("m2", "first")
	s.must("m1", apply(onlyFromM2))
	s.says("m1", fetch("m1", "first"), "no answer")
	s.says("m2", fetch("m2", "first"), "this is first")
	if out := s.must("m1", fetch("m1", "first")); !strings.Contains(out, "no answer") {
		s.t.Errorf("the policy let a request pass: %s", out)
	}
	s.must("m1", kubectl+"delete networkpolicy only-from-m2")
	s.answers("m1", "first")
}

// askAPI returns a command that asks the kubernetes Service from the client on a node, long enough to try both
// ports. It prints "timed out" if nothing answers.
func askAPI(node string) string {
	return fmt.Sprintf("%sexec client-%s -- sh -c 'timeout 5 wget -O- http://kubernetes.default:443; [ $? -le 1 ] || echo timed out'", kubectl, node)
}

// apiAnswers is what an API server tells the client, which has no TLS.
const apiAnswers = "400 Bad Request"

// A pod reaches the API if its policy allows port 6443 or 6444, and not otherwise. The worker's policy stays.
func (j *journey) policyForTheAPI(s site) {
	var masters []string
	for _, h := range j.masters {
		masters = append(masters, fmt.Sprintf("{ipBlock: {cidr: %s/32}}", h.Address()))
	}
	s.must("m1", apply(fmt.Sprintf(client, "w1", images.BusyboxName)))
	for _, c := range []struct{ node, rule string }{
		{"m2", "{ports: [{port: 6443}], to: [" + strings.Join(masters, ", ") + "]}"},
		{"m2", "{ports: [{port: 6444}]}"},
		{"w1", "{ports: [{port: 443}, {port: 6443}]}"},
	} {
		s.must("m1", apply(fmt.Sprintf(egress, c.node, "{ports: [{port: 443}]}")))
		s.says("m1", askAPI(c.node), "timed out")
		s.must("m1", apply(fmt.Sprintf(egress, c.node, c.rule)))
		s.says("m1", askAPI(c.node), apiAnswers)
	}
	s.must("m1", kubectl+"delete networkpolicy egress-m2")
}

// Each API server asks the webhook, and follows its answer.
func (j *journey) webhook(s site) {
	manifest := must.Get(whole.Webhook("guarded"))(s.t)
	s.must("m1", kubectl+"create namespace guarded")
	s.write(j.masters[:1], "/root/webhook.yaml", []byte(manifest), 0o600)
	s.must("m1", kubectl+"apply -f /root/webhook.yaml && "+kubectl+"-n guarded rollout status deployment/webhook --timeout=5m")
	for _, h := range j.masters {
		create := fmt.Sprintf("%s--server=https://%s:6444 -n guarded create configmap --dry-run=server ", kubectl, h.Address())
		s.says(h.Name(), "! "+create+"refused", "podwork refuses it")
		s.prints(h.Name(), create+"admitted", "created")
	}
}

// top waits until every node and every pod of the add-ons is measured, and prints their memory.
func (j *journey) top(s site) {
	s.says("m1", kubectl+"top nodes --no-headers | grep -c Mi", "4")
	var lines []string
	testwait.For(s.t, "kubectl top to list every pod in kube-system", patience, func() error {
		pods, err := s.sh("m1", kubectl+"-n kube-system get pods --no-headers -o custom-columns=:metadata.name,:spec.nodeName")
		top, topErr := s.sh("m1", kubectl+"-n kube-system top pods --no-headers")
		if err := errors.Join(err, topErr); err != nil {
			return err
		}
		lines, err = memoryByNode(pods, top)
		return err
	})
	for _, line := range lines {
		s.t.Log("measure: working set of the add-ons on", line)
	}
}

// memoryByNode returns a line for each node, from lines "POD NODE" and those of kubectl top.
func memoryByNode(pods, top string) (lines []string, err error) {
	used := map[string]int{}
	for line := range strings.Lines(top) {
		var pod, cpu string
		var mebibytes int
		if _, err := fmt.Sscanf(line, "%s %s %dMi", &pod, &cpu, &mebibytes); err != nil {
			return nil, fmt.Errorf("%q: %w", line, err)
		}
		used[pod] = mebibytes
	}
	sums, parts := map[string]int{}, map[string][]string{}
	for line := range strings.Lines(pods) {
		pod, node, _ := strings.Cut(line, " ")
		node = strings.TrimSpace(node)
		if used[pod] == 0 {
			return nil, fmt.Errorf("%s is not measured:\n%s", pod, top)
		}
		sums[node] += used[pod]
		parts[node] = append(parts[node], fmt.Sprint(pod, " ", used[pod]))
	}
	for _, node := range slices.Sorted(maps.Keys(sums)) {
		lines = append(lines, fmt.Sprintf("%s: %d MiB (%s)", node, sums[node], strings.Join(parts[node], ", ")))
	}
	return lines, nil
}
