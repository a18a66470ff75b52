//go:build lab

package packages

import (
	"fmt"
	"testing"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/whole"
)

const (
	oneMaster = `apiVersion: hactl/v1
kind: Cluster
name: prod
ssh: {user: admin}
masters: [{name: m1, address: %s}]
images: {mirror: %q}
addons:
  metrics: {enabled: false}
  storage: {enabled: true, keepDeleted: 7d}
`
	// diary adds a line to its volume at each start, and keeps writing to another file.
	diary = `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: store}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: store}
spec:
  selector: {matchLabels: {app: store}}
  template:
    metadata: {labels: {app: store}}
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{name: data, persistentVolumeClaim: {claimName: store}}]
      containers:
        - name: store
          image: docker.io/library/busybox:1.37.0
          command: [sh, -c, 'echo >>/data/starts; echo start $(wc -l </data/starts); while sleep 0.02; do echo >>/data/busy; done']
          volumeMounts: [{name: data, mountPath: /data}]
`
)

// TestAVolumeSurvives follows the data of an add-on on a single master.
func TestAVolumeSurvives(t *testing.T) {
	_, s := setOutWith(t, allPackages(t), hosts.Config{})
	file := fmt.Sprintf(oneMaster, s.Host(1).Address(), images.Mirror)
	starts := func(s site, n int) {
		s.says("desk", atDesk("kubectl -n guestbook logs deploy/store"), fmt.Sprint("start ", n))
	}
	remove := func(s site) {
		s.must("desk", atDesk("kubectl delete namespace guestbook --timeout=5m"))
		s.t.Log(s.says("desk", atDesk("hactl status || true"), "hactl undelete namespace/guestbook"))
		s.says("desk", atDesk("hactl status | grep 'deleted volumes: 1 kept'"), "KiB")
	}
	s.walk([]step{
		{"a desk", func(s site) {
			all, err := whole.Images(file)
			s.ok(err)
			s.serve(all...)
			s.furnish()
			s.admit(s.named("m1", "m2"))
			s.trust()
			s.write(s.named("desk"), "/root/diary.yaml", []byte("---\n"+diary), 0o644)
			s.write(s.named("desk"), "/root/cluster.yaml", []byte(file+"  guestbook: {files: [diary.yaml], namespace: guestbook}\n"), 0o644)
		}},
		{"a cluster", func(s site) {
			s.must("desk", atDesk(applyAll))
			starts(s, 1)
		}},
		{"undelete", func(s site) {
			s.refuses("hactl volume discard guestbook --yes", "no deleted volume")
			remove(s)
			s.t.Log(s.must("desk", atDesk("hactl volume ls; hactl undelete --yes namespace/guestbook")))
			starts(s, 2)
		}},
		{"discard", func(s site) {
			dir := s.must("desk", atDesk("kubectl get pv -o jsonpath={..local.path}"))
			remove(s)
			s.must("desk", atDesk("hactl volume discard guestbook --yes"))
			s.says("m1", "test ! -e "+dir+" && echo deleted", "deleted")
			starts(s, 1)
		}},
	})
}
