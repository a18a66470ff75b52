//go:build lab

package whole

import "testing"

// The kubelet has a disk of its own, since all hosts share the real one.
func TestPrometheusStopsGrowingBeforeTheKubeletEvicts(t *testing.T) {
	s := prepared(t, Options{Masters: 1, Config: "addons: {metrics: {enabled: false}, dns: {replicas: 1}, monitoring: {enabled: true, withoutGrafana: true}}\n"})
	s.sh("m1", `mkdir -p /var/lib/kubelet; mount -t tmpfs -o size=20G tmpfs /var/lib/kubelet
		sed -i 's/nodefs.available: "0%"/nodefs.available: 1Gi/; /^localStorageCapacityIsolation/d' /etc/hactl/kubelet.yaml`)
	s.ok(s.Start(t.Context()))
	s.kubectl("get", "--raw", "/api/v1/nodes/m1/proxy/stats/summary")
	for _, c := range []struct{ disk, limit string }{{"2G", "[0-9]+KB"}, {"20G", "8589934592B"}} {
		s.sh("m1", "mount -o remount,size="+c.disk+" /var/lib/kubelet")
		s.until("Prometheus with the limit "+c.limit, func() error {
			_, err := s.Exec(t.Context(), "m1", "pgrep", "-f", "^/bin/prometheus .*retention.size="+c.limit)
			return err
		})
		s.kubectl("-n", "hactl-monitoring", "rollout", "status", "deployment/prometheus")
		s.ok(s.Await(t.Context()))
	}
}
