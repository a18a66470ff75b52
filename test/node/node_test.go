package node

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/test/must"
)

func TestFilesAreWellFormed(t *testing.T) {
	files := must.Get(nodeFiles(Options{StaticPods: "/run/pods", Standalone: true, Config: "maxPods: 5\n"}))(t)
	all := map[string][]byte{}
	for _, f := range files {
		all[f.name] = f.data
	}
	var config struct {
		StaticPodPath string            `yaml:"staticPodPath"`
		EvictionHard  map[string]string `yaml:"evictionHard"`
		MaxPods       int               `yaml:"maxPods"`
		TLSCertFile   string            `yaml:"tlsCertFile"`
	}
	must.Do(t, yaml.Unmarshal(all["/var/lib/kubelet/config.yaml"], &config))
	if config.StaticPodPath != "/run/pods" || config.MaxPods != 5 || config.TLSCertFile != PairCert || config.EvictionHard["nodefs.available"] != "0%" {
		t.Errorf("%+v", config)
	}
	if _, err := tls.X509KeyPair(all[PairCert], all[PairKey]); err != nil {
		t.Error(err)
	}
	if !json.Valid(all["/etc/cni/net.d/10-lab.conflist"]) {
		t.Error("the network's configuration is no JSON")
	}
	var pod struct {
		Spec struct {
			Containers []struct{ Command []string }
			Volumes    []struct {
				HostPath struct{ Path string } `yaml:"hostPath"`
			}
		}
	}
	must.Do(t, yaml.Unmarshal([]byte(Pod("work", "/shared/m1", "3s")), &pod))
	if got := fmt.Sprint(pod.Spec.Containers[0].Command, pod.Spec.Volumes[0].HostPath.Path); got != "[/podwork work /log/m1 3s]/shared" {
		t.Error(got)
	}
}
