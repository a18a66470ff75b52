package main

import (
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/node"
	"github.com/hactl/hactl/test/programs"
)

// testImages returns the images that conformance specs run, under the names in Kubernetes'
// test/utils/image/manifest.go. Where the originals have Alpine's programs, these have Debian's.
func testImages() ([]images.Image, error) {
	const registry = "registry.k8s.io/e2e-test-images/"
	cert, key, err := node.Pair("localhost")
	if err != nil {
		return nil, err
	}
	pair := map[string]string{"/localhost.crt": string(cert), "/localhost.key": string(key)} // for porter, and as a page to probe
	debian := func(files ...string) images.Debian {
		return images.Debian{
			Packages: []string{"bash", "bind9-dnsutils", "busybox", "curl", "libc-bin", "netcat-openbsd", "nginx", "wget"},
			// Unlike the static busybox, this one's shell prefers programs to its own applets.
			Files: append([]string{"/bin/busybox", "/usr/bin/wget"}, files...),
		}
	}
	built := func(path, name string) map[string]images.Source {
		return map[string]images.Source{path: images.From(programs.Conformance, name)}
	}
	shell := func(name string) images.Image {
		return images.Image{Name: registry + name, Shell: true, Debian: debian(), Cmd: []string{"sh"}}
	}
	agnhost := func(name string, files map[string]string, cmd string) images.Image {
		return images.Image{
			Name: registry + name, Programs: built("/agnhost", "agnhost"), Entrypoint: []string{"/agnhost"}, Cmd: []string{cmd},
			Shell: true, Debian: debian("/bin/bash", "/bin/nc.openbsd", "/usr/bin/curl", "/usr/bin/dig", "/usr/bin/getent", "/usr/bin/nslookup"),
			Links: map[string]string{"/agnhost-2": "agnhost", "/usr/bin/nc": "/bin/nc.openbsd"}, Dirs: []string{"/uploads"}, Files: files,
		}
	}
	nginx := func(name string) images.Image {
		return images.Image{
			Name: registry + name, Shell: true, Debian: debian("/usr/sbin/nginx"), Cmd: []string{"nginx"},
			Files: map[string]string{"/etc/nginx/nginx.conf": nginxConf}, Dirs: []string{"/var/lib/nginx", "/var/log/nginx"},
		}
	}
	dns := shell("glibc-dns-testing:2.1.1")
	dns.Debian = debian("/usr/bin/dig", "/usr/bin/getent")
	busybox := shell("busybox:1.37.0-2")
	busybox.Debian, busybox.Files = debian("/bin/bash"), map[string]string{"/bin/sh": busyboxShell}
	nonroot := shell("nonroot:1.5")
	nonroot.User = "1234"
	return []images.Image{
		agnhost("agnhost:2.66.1", pair, "pause"), agnhost("agnhost:2.55", pair, "pause"),
		agnhost("nautilus:1.8", map[string]string{"/data.json": `{"image": "nautilus.jpg"}`}, "test-webserver"),
		agnhost("kitten:1.8", map[string]string{"/data.json": `{"image": "kitten.jpg"}`}, "test-webserver"),
		busybox, dns, nonroot, nginx("nginx:1.27.0-2"), nginx("nginx:1.28.0-2"),
		{Name: registry + "nonewprivs:1.4", Programs: built("/usr/local/bin/nnp", "nnp"), Setuid: true, Cmd: []string{"nnp"}},
		{Name: registry + "sample-apiserver:1.29.2", Programs: built("/sample-apiserver", "sample-apiserver"), Entrypoint: []string{"/sample-apiserver"}},
		{Name: "registry.k8s.io/etcd:3.7.0-0", Programs: map[string]images.Source{"/usr/local/bin/etcd": images.From(programs.Peers, "etcd")}},
	}, nil
}

// busyboxShell is busybox's shell, whose messages the specs compare word for word. Debian's build, unlike the
// original, hides variables with names such as data-1 from its commands, so bash stands in if there is one.
const busyboxShell = `#!/bin/bash
while IFS== read -r -d '' name _; do
	[[ $name =~ ^[A-Za-z_][A-Za-z0-9_]*$ ]] || exec -a "$0" /bin/bash "$@"
done </proc/$$/environ
exec -a "$0" /bin/busybox "$@"
`

const nginxConf = `daemon off;
user nobody nogroup;
events {}
http { server { listen 80; return 200 "nginx\n"; } }
`
