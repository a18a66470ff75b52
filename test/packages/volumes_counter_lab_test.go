//go:build lab

package packages

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/test/testwait"
)

// counter writes each number to the file a and then to z, without a break. So at any instant, a is equal to z or one ahead.
// If its volume has these files already, it only prints them.
const counter = `apiVersion: apps/v1
kind: Deployment
metadata: {name: counter, namespace: guestbook}
spec:
  selector: {matchLabels: {app: counter}}
  template:
    metadata: {labels: {app: counter}}
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{name: data, persistentVolumeClaim: {claimName: store}}]
      containers:
        - name: counter
          image: docker.io/library/busybox:1.37.0
          workingDir: /data
          volumeMounts: [{name: data, mountPath: /data}]
          command:
            - sh
            - -c
            - |
              if test -e z; then echo found $(cat a z); exec sleep 99999; fi
              n=0; while :; do n=$((n + 1)); echo $n 1<>a; echo $n 1<>z; done
`

// startCounter runs the counter on the guestbook's volume, and waits until it writes.
func (s site) startCounter(within time.Duration) {
	s.must("desk", atDesk(fmt.Sprintf("kubectl apply -f - <<'END'\n%sEND\nkubectl -n guestbook rollout status --timeout=%v deploy/counter", counter, within)))
	s.countsBeyond(0, within)
}

// countsBeyond waits until the counter has written a higher number, and returns that.
func (s site) countsBeyond(old int, within time.Duration) (n int) {
	testwait.For(s.t, fmt.Sprint("the counter to pass ", old), within, func() error {
		out, err := s.sh("desk", atDesk(fmt.Sprintf("timeout %.0f kubectl -n guestbook exec deploy/counter -- cat z", within.Seconds())))
		if n, _ = strconv.Atoi(strings.TrimSpace(out)); n > old { // an error counts as 0
			return nil
		}
		return errors.Join(err, fmt.Errorf("it is at %q", out))
	})
	return n
}

func (s site) counterIsPausedAndGoesOn(within time.Duration) {
	store := s.awaitCopy(within)
	if store.PausedSeconds == 0 {
		s.t.Fatalf("a volume that is written without a break was copied without a pause: %+v", store)
	}
	s.t.Logf("measure: the pod was paused for %.3fs", store.PausedSeconds)
	s.countsBeyond(s.countsBeyond(0, within), within)
}

// counterFindsOneInstant checks what the counter has found on a restored volume.
func (s site) counterFindsOneInstant(within time.Duration) {
	var a, z int
	testwait.For(s.t, "the counter to start on its old files", within, func() error {
		out, err := s.sh("desk", atDesk("kubectl -n guestbook logs -l app=counter"))
		if _, errScan := fmt.Sscanf(out, "found %d %d", &a, &z); err == nil && errScan != nil {
			err = fmt.Errorf("it says %q", out)
		}
		return err
	})
	if s.t.Logf("the copy has a = %d and z = %d", a, z); a != z && a != z+1 {
		s.t.Error("the copy is not of one instant")
	}
}
