package images

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/hactl/hactl/test/programs"
)

// The images that tests run in their own pods.
const (
	PodworkName = "hactl.test/podwork:1"
	BusyboxName = "docker.io/library/busybox:latest"
)

// Podwork contains only test/node/cmd/podwork, as /podwork.
func Podwork() Image {
	return Image{
		Name: PodworkName, Programs: map[string]Source{"/podwork": Own("test/node/cmd/podwork")},
		Entrypoint: []string{"/podwork"}, Cmd: []string{"pause"},
	}
}

// Busybox contains Debian's busybox, whose wget crashes when it is given -T: use timeout.
func Busybox() Image { return Image{Name: BusyboxName, Shell: true, Cmd: []string{"sh"}} }

// Upstream returns the lab's versions of upstream's images, under the given names. Whatever their
// tags say, they contain the releases that the modules in this directory pin.
func Upstream(names ...string) ([]Image, error) {
	var images []Image
	for _, name := range names {
		repository, _, _ := strings.Cut(name, ":")
		image, ok := upstream()[repository]
		if !ok {
			image, ok = telemetry()[repository]
		}
		if !ok {
			image, ok = optional()[repository]
		}
		if !ok {
			return nil, fmt.Errorf("the lab cannot make the image %s", name)
		}
		image.Name = name
		images = append(images, image)
	}
	return images, nil
}

// upstream returns the images by their repositories.
func upstream() map[string]Image {
	program := func(path, name string) map[string]Source { return map[string]Source{path: From(programs.Addons, name)} }
	netfilter := Debian{Packages: tools(), Files: []string{
		"/usr/sbin/nft", "/usr/sbin/xtables-nft-multi", "/usr/lib/*-linux-gnu/xtables",
		// As in upstream's base image. Without it nft lists tcp as 6, and a restarted kube-proxy deletes every Service.
		"/etc/protocols",
	}}
	iptables := map[string]string{}
	for _, name := range []string{"iptables", "ip6tables"} {
		for _, suffix := range []string{"", "-restore", "-save"} {
			iptables["/usr/sbin/"+name+suffix] = "xtables-nft-multi"
		}
	}
	return map[string]Image{
		"registry.k8s.io/pause": {Programs: map[string]Source{"/pause": pause}, Entrypoint: []string{"/pause"}, User: "65535:65535"},
		"registry.k8s.io/kube-proxy": {
			Programs: program("/kube-proxy", "kube-proxy"), Files: map[string]string{"/usr/local/bin/kube-proxy": kubeProxy},
			Shell: true, Debian: netfilter, Links: iptables,
		},
		// Only the backends that programs.Addons keeps.
		"ghcr.io/flannel-io/flannel": {
			Programs: program("/opt/bin/flanneld", "flanneld"), Entrypoint: []string{"/opt/bin/flanneld"},
			Shell: true, Debian: netfilter, Links: iptables,
		},
		// Patched by programs.Addons for the lab's kernel.
		"registry.k8s.io/networking/kube-network-policies": {Programs: program("/bin/netpol", "netpol"), Cmd: []string{"/bin/netpol"}},
		// Fewer plugins, and no file capability for port 53.
		"registry.k8s.io/coredns/coredns": {Programs: program("/coredns", "coredns"), Entrypoint: []string{"/coredns"}, User: "nonroot:nonroot"},
		"registry.k8s.io/metrics-server/metrics-server": {
			Programs: program("/metrics-server", "metrics-server"), Entrypoint: []string{"/metrics-server"}, User: "65534",
		},
	}
}

// kubeProxy keeps kube-proxy from setting the size of the conntrack table, which belongs to the whole
// machine, and from lowering its OOM score, which the lab's hosts may not. The last flag wins.
const kubeProxy = `#!/bin/sh
exec /kube-proxy "$@" --conntrack-max-per-core=0 --oom-score-adj=0
`

// pause compiles Kubernetes' pause.c.
func pause(ctx context.Context) (string, error) {
	root, err := programs.FindRoot(".")
	if err != nil {
		return "", err
	}
	kube, err := programs.Kube(root)
	if err != nil {
		return "", err
	}
	store, err := programs.New(programs.Config{})
	if err != nil {
		return "", err
	}
	program := filepath.Join(store.Cache(), "pause-"+kube.Version)
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	source, err := store.Source(ctx, kube, "k8s.io/kubernetes")
	if err != nil {
		return "", err
	}
	fresh := fmt.Sprintf("%s.new-%d", program, os.Getpid())
	if _, err := run(ctx, source, "gcc", "-Os", "-static", "-s", "-o", fresh, "build/pause/linux/pause.c"); err != nil {
		return "", err
	}
	return program, os.Rename(fresh, program)
}
