package kubeadm

import (
	"context"
	"path/filepath"

	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/programs"
)

// Release says where the programs of a release of Kubernetes come from.
type Release struct {
	Name string // 1.37
	// Program finds kubeadm, kubelet, kubectl, kube-proxy and the servers.
	Program func(name string) images.Source
	// Etcd is in etcd's image, whatever its tag says.
	Etcd images.Source
}

// Releases returns those that hactl adopt is tested with, the oldest first. Each has the oldest etcd of the
// minor release that its kubeadm installs, except for the newest.
func Releases() []Release {
	old := images.From(programs.OldEtcd, "etcd")
	return []Release{
		{"1.34", fromConda("1.34.3"), old},
		{"1.35", fromSource(programs.KubeadmOf(programs.Before), programs.Before, programs.Before), old},
		{"1.36", fromSource(programs.KubeadmOf(programs.Between), programs.BetweenNode, programs.Between), old},
		Newest(programs.Peers),
	}
}

// Newest is hactl's own release, with the etcd of programs.Peers or programs.OldEtcd.
func Newest(etcd set) Release {
	return Release{"1.37", fromSource(programs.Kubeadm, programs.Node, programs.Kube), images.From(etcd, "etcd")}
}

type set = func(root string) (programs.Set, error)

// fromSource has the kube-proxy of the newest release.
func fromSource(kubeadm, kubelet, others set) func(string) images.Source {
	return func(name string) images.Source {
		if own, has := map[string]set{"kubeadm": kubeadm, "kubelet": kubelet, "kube-proxy": programs.Addons}[name]; has {
			return images.From(own, name)
		}
		return images.From(others, name)
	}
}

func fromConda(version string) func(string) images.Source {
	return func(name string) images.Source {
		return func(ctx context.Context) (string, error) {
			pkg := "kubernetes-server"
			if name == "kubectl" {
				pkg = "kubernetes-client"
			}
			prefix, err := programs.Conda(ctx, pkg, version)
			return filepath.Join(prefix, "bin", name), err
		}
	}
}
