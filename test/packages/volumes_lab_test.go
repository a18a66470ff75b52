//go:build lab

package packages

import (
	"fmt"
	"testing"

	"github.com/hactl/hactl/test/bucket"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/node"
	"github.com/hactl/hactl/test/whole"
)

const (
	oneMaster = `apiVersion: hactl/v1
kind: Cluster
name: prod
ssh: {user: admin}
masters: [{name: m1, address: %s}]
mastersAsNodes: schedulable
images: {mirror: %q}
addons:
  metrics: {enabled: false}
  storage: {enabled: true, keepDeleted: 7d}
`
	storeClaim = `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: store},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`
	// diary adds a line to its volume at each start.
	diary = storeClaim + `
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
          command: [sh, -c, 'echo >>/data/starts; echo start $(wc -l </data/starts); exec sleep 99999']
          volumeMounts: [{name: data, mountPath: /data}]
`
)

// TestAVolumeSurvives follows the data of an add-on on a single master, and later on a worker.
func TestAVolumeSurvives(t *testing.T) {
	j, s := setOutWith(t, allPackages(t), hosts.Config{Binds: append(resticArchive(t), bucket.Program(t))})
	s.ok(node.CanPausePods(t.Context(), s.Host(1)))
	j.masters = s.named("m1")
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
			s.serve(must.Get(whole.Images(file))(s.t)...)
			s.furnish()
			s.admit(s.named("m1", "m2", "w1"))
			s.trust()
			s.write(s.named("desk"), "/root/diary.yaml", []byte("---\n"+diary), 0o644)
			s.write(s.named("desk"), "/root/cluster.yaml", []byte(file+"  guestbook: {files: [diary.yaml], namespace: guestbook}\n"), 0o644)
		}},
		{"a cluster", func(s site) {
			s.must("desk", atDesk(applyAll))
			starts(s, 1)
		}},
		{"a bucket", j.backUpVolumes(s, longPause)},
		{"a copy", func(s site) {
			s.must("desk", atDesk(applyAll))
			s.startCounter(patience)
			s.counterIsPausedAndGoesOn(patience)
			s.says("desk", atDesk("hactl volume ls -o json | tee list"), `"tested"`) // the repository's check follows the copy
			s.must("desk", atDesk("! grep -i error list"))
			s.refuses("hactl volume restore --lost m1 --yes", "its node is alive")
			s.must("m1", "echo thawed /run/hactl/proof >/run/hactl-volumes/paused; systemctl kill -s KILL hactl-volumes")
			s.says("m1", "cat /run/hactl/proof", "thawed")
		}},
		{"a restore to another name", func(s site) {
			s.must("m1", typed(j.manual.save))
			for _, name := range []string{"/root/prod.age", "/root/recovery.key"} {
				s.write(s.named("desk"), name, s.read(s.Host(1), name), 0o600)
			}
			s.ok(s.Host(1).Erase(s.t.Context()))
			edit := fmt.Sprintf("sed -i 's/^masters: .*/masters: [{name: m2, address: %s}]/' cluster.yaml\n", s.Host(2).Address())
			s.saysVolumeRestored(s.must("desk", atDesk(edit+applyAll+"--yes --restore prod.age --identity recovery.key")))
			starts(s, 2)
			s.counterFindsOneInstant(patience)
			s.must("desk", atDesk("kubectl -n guestbook delete deployment counter"))
			s.volumesAreCopied()
		}},
		{"undelete", func(s site) {
			s.refuses("hactl volume discard guestbook --yes", "no deleted volume")
			remove(s)
			s.must("desk", atDesk("hactl volume ls; hactl undelete --yes namespace/guestbook"))
			starts(s, 3)
		}},
		{"a directory is lost", func(s site) {
			s.volumesAreCopied()
			s.must("m2", "mv /opt/local-path-provisioner /opt/lost")
			s.must("desk", atDesk("kubectl -n guestbook delete pods --all"))
			s.says("desk", atDesk("hactl status || true"), "has no directory on m2")
			s.saysVolumeRestored(s.must("desk", atDesk("hactl volume restore --yes")))
			starts(s, 4)
		}},
		{"discard", func(s site) {
			s.must("desk", atDesk(s.listWorkers("w1")+applyAll+"; kubectl cordon m2"))
			dir := s.must("desk", atDesk("kubectl get pv -o jsonpath={..local.path}"))
			remove(s)
			s.must("desk", atDesk("hactl volume discard guestbook --yes"))
			s.says("m2", "test ! -e "+dir+" && echo deleted", "deleted")
			starts(s, 1)
		}},
		{"a worker is lost, and returns too late", func(s site) {
			s.must("desk", atDesk("kubectl uncordon m2"))
			s.volumesAreCopied()
			s.ok(j.worker.PowerOff(s.t.Context()))
			s.says("desk", atDesk("hactl volume restore --lost w1 --dry-run"), "is then lost")
			s.saysVolumeRestored(s.must("desk", atDesk("hactl volume restore --lost w1 --yes")))
			starts(s, 2)
			s.ok(j.worker.PowerOn(s.t.Context()))
			s.says("w1", "cd /opt/local-path-provisioner; echo mirrors: $(ls .hactl | wc -l), starts: $(cat pvc-*/starts | wc -l)", "mirrors: 0, starts: 1")
		}},
	})
}
