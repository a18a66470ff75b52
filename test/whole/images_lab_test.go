//go:build lab

package whole

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/test/images"
)

// TestAClusterFromABundle gives a machine that cannot pull all its images before it is a node.
func TestAClusterFromABundle(t *testing.T) {
	s := prepared(t, Options{Masters: 1, NoMirror: true})
	s.sh("m1", "{ cat "+ConfigFile+"; echo 'images: {mirror: \""+images.Mirror+"\"}'; } > /root/connected.yaml")
	s.hactl("m1", "image", "bundle", "--config", "/root/connected.yaml", "/root/images.tar")
	s.sh("m1", "gzip -1 /root/images.tar; systemctl start containerd")
	s.hactl("m1", "image", "import", "/root/images.tar.gz")
	for name := range strings.FieldsSeq(s.hactl("m1", "image", "ls")) {
		if out := s.sh("m1", "ctr -n k8s.io images ls name=="+name); !strings.Contains(out, "io.cri-containerd.pinned=pinned") {
			t.Errorf("%s is not pinned:\n%s", name, out)
		}
	}
	s.ok(s.Bootstrap(t.Context(), "m1"))
	for _, deployment := range []string{"coredns", "metrics-server"} {
		s.says("condition met", "wait", "-n", "kube-system", "--for=condition=Available", "deployment/"+deployment)
	}
}
