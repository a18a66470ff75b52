# The contents of the packages, for .deb, .rpm and .tar.gz. Each document describes one package for nfpm
# (https://nfpm.goreleaser.com/docs/configuration). main.go adds the fields that all packages have in common.
# src is relative to a directory that is filled first. It contains the binaries in bin and kube, texts that are
# generated from the binaries, the manual in doc, and a copy of files/.
name: hactl
section: admin
description: |-
  highly available Kubernetes control planes on plain Linux machines
  hactl makes machines with systemd the masters of a Kubernetes control plane: embedded etcd members, an
  election for what runs once, a load balancer, a watchdog, backups. Begin with: hactl bootstrap --help.
recommends: [hactl-kube]
overrides:
  rpm:
    recommends: [hactl-kube, findutils] # units give their files back to root with find, which every Debian has
scripts:
  postinstall: files/hactl.postinst
  preremove: files/hactl.prerm
  postremove: files/hactl.postrm
contents:
  # SELinux allows systemd to start binaries in this directory. hactl looks for podmaster and kube beside itself.
  - {src: bin/hactl, dst: /usr/libexec/hactl/hactl}
  - {src: bin/podmaster, dst: /usr/libexec/hactl/podmaster}
  - {src: ../libexec/hactl/hactl, dst: /usr/bin/hactl, type: symlink}
  - {dst: /etc/hactl, type: dir}
  - {src: files/needrestart-hactl.conf, dst: /etc/needrestart/conf.d/hactl.conf, type: config, packager: deb}
  - {src: completion/hactl.bash, dst: /usr/share/bash-completion/completions/hactl}
  - {src: completion/hactl.fish, dst: /usr/share/fish/vendor_completions.d/hactl.fish}
  - {src: completion/hactl.zsh, dst: /usr/share/zsh/vendor-completions/_hactl, packager: deb}
  - {src: completion/hactl.zsh, dst: /usr/share/zsh/site-functions/_hactl, packager: rpm}
  - {src: completion/hactl.zsh, dst: /usr/share/zsh/site-functions/_hactl, packager: tar.gz}
  - {src: "man/hactl*.8.gz", dst: /usr/share/man/man8}
  - {src: doc/, dst: /usr/share/doc/hactl}
  - {src: copyright/hactl, dst: /usr/share/doc/hactl/copyright}
---
name: hactl-kube
version: ${KUBE_VERSION}
section: admin
description: |-
  Kubernetes' binaries for masters of hactl
  kube-apiserver, kube-scheduler, kube-controller-manager and kubectl, in /opt/hactl/kube, where hactl looks for
  them by default (kubernetes.binDir). A directory with the binaries of an official release does as well.
scripts:
  preinstall: files/hactl-kube.pin
  postinstall: files/hactl-kube.postinst
  preremove: files/hactl-kube.pin
contents:
  - {src: kube/kube-apiserver, dst: /usr/libexec/hactl/kube/kube-apiserver, packager: deb}
  - {src: kube/kube-scheduler, dst: /usr/libexec/hactl/kube/kube-scheduler, packager: deb}
  - {src: kube/kube-controller-manager, dst: /usr/libexec/hactl/kube/kube-controller-manager, packager: deb}
  - {src: kube/kubectl, dst: /usr/libexec/hactl/kube/kubectl, packager: deb}
  - {src: kube/kube-apiserver, dst: /usr/libexec/hactl/kube/kube-apiserver, packager: rpm}
  - {src: kube/kube-scheduler, dst: /usr/libexec/hactl/kube/kube-scheduler, packager: rpm}
  - {src: kube/kube-controller-manager, dst: /usr/libexec/hactl/kube/kube-controller-manager, packager: rpm}
  - {src: kube/kubectl, dst: /usr/libexec/hactl/kube/kubectl, packager: rpm}
  # The scripts create the links in this directory, because dpkg and rpm would replace existing files.
  - {dst: /opt/hactl/kube, type: dir}
  # A .tar.gz has no scripts that could protect a master, so it only adds a version. hactl bootstrap links to it.
  - {src: kube/kube-apiserver, dst: "/opt/hactl/kube/v${KUBE_VERSION}/kube-apiserver", expand: true, packager: tar.gz}
  - {src: kube/kube-scheduler, dst: "/opt/hactl/kube/v${KUBE_VERSION}/kube-scheduler", expand: true, packager: tar.gz}
  - {src: kube/kube-controller-manager, dst: "/opt/hactl/kube/v${KUBE_VERSION}/kube-controller-manager", expand: true, packager: tar.gz}
  - {src: kube/kubectl, dst: "/opt/hactl/kube/v${KUBE_VERSION}/kubectl", expand: true, packager: tar.gz}
  - {src: copyright/hactl-kube, dst: /usr/share/doc/hactl-kube/copyright}
---
name: hactl-node
version: ${KUBE_VERSION}
section: admin
description: |-
  kubelet and CNI plugins for nodes of hactl
  What a machine needs to run pods, besides containerd. Installing it starts nothing: hactl bootstrap and
  hactl join --worker configure the kubelet and install its unit. Kubernetes' own kubelet package takes precedence.
overrides:
  deb:
    depends: [hactl, containerd (>= 1.6) | containerd.io (>= 1.6), iproute2, iptables, kmod, nftables]
  rpm:
    depends: [hactl, containerd >= 1.6, iproute, iptables, kmod, nftables]
scripts:
  postinstall: files/hactl-node.postinst
  preremove: files/hactl-node.prerm
contents:
  # No path is also in Kubernetes' packages kubelet and kubernetes-cni, so all three can be installed together.
  - {src: node/kubelet, dst: /usr/libexec/hactl/node/kubelet}
  - {src: cni/bridge, dst: /usr/libexec/hactl/node/cni/bridge}
  - {src: cni/host-local, dst: /usr/libexec/hactl/node/cni/host-local}
  - {src: cni/loopback, dst: /usr/libexec/hactl/node/cni/loopback}
  - {src: cni/portmap, dst: /usr/libexec/hactl/node/cni/portmap}
  - {src: files/needrestart-hactl-node.conf, dst: /etc/needrestart/conf.d/hactl-node.conf, type: config, packager: deb}
  - {src: copyright/hactl-node, dst: /usr/share/doc/hactl-node/copyright}
---
name: podmaster
section: admin
description: |-
  run a program once in a cluster, and fence it
  Of all podmasters with the same key one holds a lock in etcd and runs the program; the others wait. It works with
  any etcd v3, without the rest of hactl. Write /etc/hactl/podmaster/NAME.yaml, then: systemctl enable --now podmaster@NAME.
scripts:
  postinstall: files/units.postinst
  preremove: files/podmaster.prerm
  postremove: files/podmaster.postrm
contents:
  - {src: bin/podmaster, dst: /usr/bin/podmaster}
  - {src: units/podmaster@.service, dst: /usr/lib/systemd/system/podmaster@.service}
  - {dst: /etc/hactl/podmaster, type: dir}
  - {src: files/needrestart-podmaster.conf, dst: /etc/needrestart/conf.d/podmaster.conf, type: config, packager: deb}
  - {src: man/podmaster.8.gz, dst: /usr/share/man/man8/podmaster.8.gz}
  - {src: doc/docs/podmaster.md, dst: /usr/share/doc/podmaster/docs/podmaster.md}
  - {src: doc/docs/guarantees.md, dst: /usr/share/doc/podmaster/docs/guarantees.md}
  - {src: copyright/podmaster, dst: /usr/share/doc/podmaster/copyright}
---
name: hactl-lb
section: admin
description: |-
  a load balancer in front of API servers, as a service
  The unit of hactl lb, for a machine that is no master of hactl: TLS is passed through to whichever API server is
  ready. Name the servers in /etc/hactl/lb/backends, then: systemctl enable --now hactl-lb.socket hactl-lb.service.
depends: [hactl]
scripts:
  postinstall: files/units.postinst
  preremove: files/hactl-lb.prerm
  postremove: files/hactl-lb.postrm
contents:
  - {src: files/hactl-lb.service, dst: /usr/lib/systemd/system/hactl-lb.service}
  - {src: files/hactl-lb.socket, dst: /usr/lib/systemd/system/hactl-lb.socket}
  - {src: files/backends, dst: /etc/hactl/lb/backends, type: config|noreplace}
  - {src: copyright/hactl-lb, dst: /usr/share/doc/hactl-lb/copyright}
