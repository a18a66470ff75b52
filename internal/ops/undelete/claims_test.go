package undelete

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/stored"
)

const (
	mounts = "spec: {template: {spec: {volumes: [{persistentVolumeClaim: {claimName: files}}]}}}"
	// workloads lacks the StatefulSet's claim.
	workloads = `namespaces/kube-system v1 Namespace -
namespaces/shop v1 Namespace -
statefulsets/shop/db apps/v1 StatefulSet - spec: {replicas: 1, volumeClaimTemplates: [{metadata: {name: data}}]}
pods/shop/db-0 v1 Pod db
deployments/shop/web apps/v1 Deployment - ` + mounts + `
cronjobs/shop/report batch/v1 CronJob - spec: {jobTemplate: {` + mounts + `}}
persistentvolumeclaims/shop/files v1 PersistentVolumeClaim -
persistentvolumeclaims/shop/data-db-2-0 v1 PersistentVolumeClaim -
persistentvolumeclaims/other/data-db-1 v1 PersistentVolumeClaim -
`
	firstClaim = "persistentvolumeclaims/shop/data-db-0 v1 PersistentVolumeClaim "
)

func withVolumeOf(t *testing.T, claim string) *cluster {
	c := afterDeletion(t)
	c.put(t, pv, strings.ReplaceAll(retained, ": data", ": "+claim))
	return c
}

func TestAWorkloadBringsItsClaims(t *testing.T) {
	for target, want := range map[string]string{
		"sts/db": "POST shop, PATCH pv, POST data-db-0, POST db", "deploy/web": "POST shop, POST files, POST web", "cj/report": "POST shop, POST files, POST report",
	} {
		c := withVolumeOf(t, "data-db-0")
		if _, err := c.undelete(t, workloads+firstClaim+"-", target); err != nil || strings.Join(c.writes, ", ") != want {
			t.Errorf("%s: %v, %v", target, c.writes, err)
		}
	}
}

func TestAClaimReturnsAfterAScaleDown(t *testing.T) {
	const at, lines = claim + "-db-0", workloads + firstClaim + "db-0"
	c := withVolumeOf(t, "data-db-0")
	c.put(t, inShop+"pods/db-0", "metadata: {uid: another}")
	c.put(t, at, "metadata: {ownerReferences: [{uid: db-0}]}")
	if _, err := c.undelete(t, lines, "ns/shop"); err == nil || !strings.Contains(err.Error(), "still being deleted") {
		t.Errorf("before the garbage collector has come: %v", err)
	}
	delete(c.objects, at)
	if _, err := c.undelete(t, lines, "ns/shop"); err != nil || c.field(at, "spec", "volumeName") != "pv" || c.field(at, "metadata", "ownerReferences") != "<nil>" {
		t.Errorf("%v\n%s", err, c)
	}
}

func TestAnEmptyClaimBesideARetainedVolumeIsRefused(t *testing.T) {
	for name, refused := range map[string]bool{"data-db-0": true, "data-db-1": false, "data-other-0": false} {
		c := withVolumeOf(t, name)
		_, err := c.undelete(t, workloads, "sts/db")
		if strings.HasPrefix(exitcode.HintOf(err), "hactl undelete -n shop pvc/data-db-0") != refused || (c.writes == nil) != refused {
			t.Errorf("the volume of %s: %v, %v", name, c.writes, err)
		}
		if _, err := c.undelete(t, workloads, "sts/db", func(s *session) { s.Without = []stored.Selector{{Type: "pvc", Name: name}} }); err != nil {
			t.Errorf("--without: %v", err)
		}
	}
	c := withVolumeOf(t, "data-db-0")
	c.put(t, claim+"-db-0", "spec: {volumeName: pv}")
	if _, err := c.undelete(t, workloads, "sts/db"); err != nil {
		t.Errorf("the claim is back: %v", err)
	}
}

// An add-on waits for the namespace's mark to go, so that must come last, also after an interruption.
func TestAKeptVolumeComesBack(t *testing.T) {
	for failAt := range 5 {
		c := afterDeletion(t)
		c.put(t, pv, "metadata: {annotations: {pv.kubernetes.io/provisioned-by: hactl.dev/keep-deleted}}, "+strings.Replace(retained, "Retain", "Delete", 1))
		lines := strings.Replace(before, "Retain", "Delete", 1)
		c.failAt = 3 * failAt
		_, _ = c.undelete(t, lines, "ns/shop")
		c.failAt = 0
		_, err := c.undelete(t, lines, "ns/shop")
		_, after, marked := strings.Cut(strings.Join(c.writes, ", "), "PATCH shop")
		if err != nil || c.field(claim, "spec", "volumeName") != "pv" || !marked || strings.Contains(after, "POST") {
			t.Errorf("%v, %v\n%s", err, c.writes, c)
		}
	}
}
