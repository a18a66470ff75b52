//go:build lab

package packages

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
)

// ledger is no add-on, so that no apply waits for it.
const ledger = `---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: ledger, labels: {hactl.dev/backup: "false"}}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: ledger}, spec: {selector: {matchLabels: {app: ledger}}, template: {metadata: {labels: {app: ledger}}, spec: {
  nodeSelector: {kubernetes.io/hostname: %s}, terminationGracePeriodSeconds: 1, volumes: [{name: data, persistentVolumeClaim: {claimName: ledger}}],
  containers: [{name: ledger, image: %q, args: [serve, ":8080"], volumeMounts: [{name: data, mountPath: /data}]}]}}}}
`

// addonsAreReady follows the apply that has enabled loadBalancer, and waits for nothing.
func (j *journey) addonsAreReady(s site) {
	s.must("m1", kubectl+"-n metallb-system wait --for=condition=Ready --timeout=0 pods --all")
	if owner := s.must("m1", kubectl+"-n metallb-system get secret memberlist -o jsonpath={.metadata.ownerReferences}"); owner != "" {
		s.t.Errorf("the speakers had to wait for the controller's Secret: %s", owner)
	}
	if out := s.must("desk", atDesk("hactl status || true")); regexp.MustCompile(`apiServer.egress|hactl bootstrap|try: on |waits for the`).MatchString(out) {
		s.t.Errorf("the status has advice that is wrong, or not for the desk:\n%s", out)
	}
}

// ledgerOn starts a workload whose volume is on a master.
func (j *journey) ledgerOn(s site, master *hosts.Host) {
	s.must("m1", "set -e; "+kubectl+"apply -f - <<'END'\n"+fmt.Sprintf(ledger, master.Name(), images.PodworkName)+"END\n"+
		kubectl+"rollout status --timeout=3m deployment/ledger")
}

// ledgerWaitsForItsNode runs while that master is off.
func (j *journey) ledgerWaitsForItsNode(s site, master *hosts.Host) {
	s.says("desk", atDesk("hactl status || true"), "Deployment default/ledger waits for the lost node "+master.Name()+", which has the volume of claim ledger")
}

// ledgerLacksItsVolume takes the output of the apply that has restored erased masters. It types the status' hint.
func (j *journey) ledgerLacksItsVolume(s site, restore string) {
	const waits = "Deployment default/ledger waits for the volume of claim ledger"
	if !strings.Contains(restore, waits) {
		s.t.Errorf("the restore does not name the workload:\n%s", restore)
	}
	status := s.says("desk", atDesk("hactl status"), waits)
	hint := regexp.MustCompile(`kubectl -n default delete pvc/ledger pod/[\w-]+`).FindString(status)
	if hint == "" {
		s.t.Fatalf("the status has no cure:\n%s", status)
	}
	s.must("desk", atDesk(hint+" --wait=false; kubectl delete deployment ledger"))
}
