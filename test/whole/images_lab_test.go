//go:build lab

package whole

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/images"
)

// TestAClusterFromABundle gives machines that cannot pull all their images before they are nodes. It
// prints how long a cluster takes with its images at hand.
func TestAClusterFromABundle(t *testing.T) {
	s := prepared(t, Options{NoMirror: true})
	archive := filepath.Join(t.TempDir(), "busybox.tar")
	busybox, err := images.Build(t.Context(), images.Busybox())
	s.ok(err)
	s.ok(images.WriteArchive(archive, busybox...))
	for _, m := range s.Masters {
		h, err := s.Named(m)
		s.ok(err)
		s.ok(h.CopyTo(t.Context(), archive, "/root/busybox.tar"))
		s.sh(m, "{ cat "+ConfigFile+"; echo 'images: {mirror: \""+images.Mirror+"\"}'; } > /root/connected.yaml")
		s.hactl(m, "image", "bundle", "--config", "/root/connected.yaml", "/root/images.tar")
	}
	s.sh("m1", "gzip -1 /root/images.tar")
	for _, m := range s.Masters {
		s.sh(m, "systemctl start containerd")
		s.hactl(m, "image", "import", s.sh(m, "ls /root/images.tar*"))
		s.hactl(m, "image", "import", "/root/busybox.tar")
	}
	for name := range strings.FieldsSeq(s.hactl("m1", "image", "ls")) {
		if out := s.sh("m1", "ctr -n k8s.io images ls name=="+name); !strings.Contains(out, "io.cri-containerd.pinned=pinned") {
			t.Errorf("%s is not pinned:\n%s", name, out)
		}
	}

	began := time.Now()
	s.ok(s.Bootstrap(t.Context(), s.Masters...))
	t.Logf("measure: bootstrap: %.1fs", time.Since(began).Seconds())
	s.kubectl("run", "client", "--image="+images.BusyboxName, "--image-pull-policy=Never", "--", "sleep", "3600")
	s.says("10.96.0.1", "exec", "client", "--", "nslookup", "-type=a", "kubernetes.default.svc.cluster.local")
	t.Logf("measure: from bootstrap to a pod that resolves a Service: %.1fs", time.Since(began).Seconds())
	for _, deployment := range []string{"coredns", "metrics-server"} {
		s.says("condition met", "wait", "-n", "kube-system", "--for=condition=Available", "deployment/"+deployment)
	}
}
