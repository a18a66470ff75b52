//go:build lab

package whole

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/images"
)

const apiClientPod = `apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  nodeName: w1
  containers: [{name: client, image: ` + images.BusyboxName + `, command: [sleep, "3535"]}]
`

// The client is the host's curl, in the network namespace of a pod.
func TestAPodOutlivesAMaster(t *testing.T) {
	s, ctx := shared(t), t.Context()
	ns := s.namespace()
	s.apply(apiClientPod, "-n", ns)
	s.says("Running", "get", "-n", ns, "pod", "client")
	s.kubectl("create", "-n", ns, "role", "watcher", "--verb=watch", "--resource=configmaps")
	s.kubectl("create", "-n", ns, "rolebinding", "watcher", "--role=watcher", "--serviceaccount="+ns+":default")
	curl := fmt.Sprintf("nsenter -n -t %s curl -sSk --no-keepalive -H 'Authorization: Bearer %s' ",
		s.sh("w1", "pgrep -nxf 'sleep 3535'"), s.kubectl("create", "-n", ns, "token", "default"))
	version := curl + "-o /dev/null https://10.96.0.1/version"
	watch := curl + "-NfG https://10.96.0.1/api/v1/namespaces/" + ns + "/configmaps -d watch=1"
	prints := func(want, script string) {
		t.Helper()
		s.until(want, func() error {
			out, err := s.Exec(ctx, "w1", "bash", "-c", script)
			if err == nil && !strings.Contains(out, want) {
				err = errors.New(out)
			}
			return err
		})
	}
	prints("through the balancer", "systemctl show -p StatusText hactl-pods")

	s.apply("{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: api}, spec: {podSelector: {}, policyTypes: [Egress]}}", "-n", ns)
	prints("exit 28", version+` --connect-timeout 3; echo "exit $?"`)
	var masters []string
	for _, h := range s.Hosts()[:len(s.Masters)] {
		masters = append(masters, fmt.Sprintf(`{"ipBlock": {"cidr": "%s/32"}}`, h.Address()))
	}
	s.kubectl("patch", "-n", ns, "networkpolicy", "api", "-p", `{"spec": {"egress": [{"ports": [{"port": 6444}], "to": [`+strings.Join(masters, ",")+`]}]}}`)
	prints("exit 0", watch+` -d timeoutSeconds=1 --connect-timeout 3; echo "exit $?"`)

	// A watch sends nothing, so without the balancer one to a lost master would never end.
	s.sh("w1", fmt.Sprintf(`rm -rf /tmp/watches; mkdir /tmp/watches; cd /tmp/watches
		cat >run <<'END'
for i in $(seq 15); do (%s >$i.out || touch $i.ended) & done; wait
END
		systemd-run --collect --same-dir --unit pod-watches bash run`, watch))
	t.Cleanup(func() { _, _ = s.Exec(context.WithoutCancel(ctx), "w1", "systemctl", "stop", "pod-watches") })
	prints("15 watch", `echo $(grep -l ADDED /tmp/watches/*.out | wc -l) watch`)
	s.sh("w1", "rm -f /tmp/watches/*.ended")

	s.ok(s.PowerOff(ctx, "m1")) // the one to which w1 addresses connections, unless it has failed before
	s.sh("w1", "for i in $(seq 30); do "+version+" --max-time 60; done")
	prints(".ended", "ls /tmp/watches")
	lost := fmt.Sprintf(`"%s"`, s.Hosts()[0].Address())
	slice := []string{"get", "endpointslice", "kubernetes", "-o", "jsonpath={.endpoints[*].addresses}"}
	s.until("an agent to change the endpoints", func() error {
		out, err := s.Kubectl(ctx, slice...)
		const journal = "journalctl -u hactl-agent --since -5min -o cat"
		if err == nil && (strings.Contains(out, lost) || !strings.Contains(s.sh("m2", journal)+s.sh("m3", journal), "endpoints follow the health checks")) {
			err = errors.New(out)
		}
		return err
	})
	s.ok(s.PowerOn(ctx, "m1"))
	s.says(lost, slice...)
	s.ok(s.Await(ctx))
}
