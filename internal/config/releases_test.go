package config

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestTheTestedReleasesAreThoseThatTestsBuild(t *testing.T) {
	for file, minor := range map[string]int{"../../test/before/go.mod": oldestTested, "../../kube/go.mod": newestTested} {
		if text, err := os.ReadFile(file); err != nil || !strings.Contains(string(text), fmt.Sprintf("k8s.io/kubernetes v1.%d.", minor)) {
			t.Errorf("%s does not build v1.%d: %v", file, minor, err)
		}
	}
	for minor, warns := range map[int]bool{oldestTested - 1: true, oldestTested: false, newestTested: false, newestTested + 1: true} {
		if got := Untested(fmt.Sprintf("v1.%d.9", minor)); (got != "") != warns {
			t.Errorf("v1.%d: %q", minor, got)
		}
	}
}

func TestRuntimeTooOld(t *testing.T) {
	for runtime, old := range map[string]bool{
		"containerd://1.6.20~ds1": true, "containerd://v1.7.27": true, "containerd://1.7.24-k3s1": true, "cri-o://1.27.8": true,
		"containerd://2.0.0-rc.1": false, "containerd://10.1.0": false, "cri-o://1.28.0": false,
		"docker://1.13.1": false, "containerd://": false, "": false,
	} {
		if RuntimeTooOld("v1.38.0-rc.0", runtime) != old || RuntimeTooOld("v1.37.9", runtime) {
			t.Errorf("%q: want %v from v1.38 on", runtime, old)
		}
	}
}
