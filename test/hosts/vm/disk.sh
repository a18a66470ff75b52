#!/bin/bash
# disk.sh DIR SYSTEM ADDRESS GATEWAY installs Debian 13 as a cloud's image has it, and writes DIR/{disk,kernel,initrd,key}.
# It has nothing that Kubernetes needs. What hactl's packages depend on, and restic, are only in its apt repository.
set -euo pipefail
dir=$1 system=$2 address=$3 gateway=$4 root=$1/root

mkdir -p "$dir"
put() { mkdir -p "$(dirname "$root/$1")" && rm -f "$root/$1" && cat >"$root/$1"; }

packages=ca-certificates,dbus,e2fsprogs,initramfs-tools,iproute2,kmod,libpam-systemd,linux-image-amd64
packages+=,openssh-server,procps,sudo,systemd-sysv,systemd-timesyncd,udev
case $system in
cloud) packages+=,apparmor,systemd-resolved ;;
enterprise) packages+=,auditd,firewalld,network-manager,policycoreutils,selinux-policy-default ;;
esac

# shellcheck disable=SC2016 # mmdebstrap passes the tree as $1
mmdebstrap --mode=root --variant=apt --include="$packages" --aptopt='Acquire::Retries "3"' \
	--dpkgopt='path-exclude=/usr/share/locale/*' \
	--essential-hook='mkdir -p "$1/etc/initramfs-tools/conf.d" && echo MODULES=list >"$1/etc/initramfs-tools/conf.d/small"' \
	--essential-hook='mkdir -p "$1/usr/share/initramfs-tools/modules.d" && printf "%s\n" virtio_pci virtio_blk crc32c ext4 >"$1/usr/share/initramfs-tools/modules.d/small"' \
	--customize-hook='export APT_CONFIG=$MMDEBSTRAP_APT_CONFIG; apt-get clean && apt-get install --yes --download-only containerd iptables nftables restic' \
	--customize-hook='mkdir -p "$1/srv/mirror" && mv "$1"/var/cache/apt/archives/*.deb "$1/srv/mirror"' \
	trixie "$root"

(cd "$root/srv/mirror" && apt-ftparchive packages . >Packages)
put etc/apt/sources.list <<<'deb [trusted=yes] file:/srv/mirror ./'
put etc/fstab <<<'/dev/vda / ext4 defaults 0 1'
put etc/hostname <<<vm
put etc/hosts <<<$'127.0.0.1 localhost\n127.0.1.1 vm\n::1 localhost'
systemd-id128 new | put etc/machine-id

# This halves the kernel's switches between processes, each of which empties the emulator's caches. The kernel patches
# its own code for it. A second processor of QEMU 7.2 can keep a half-done patch, and the kernel then panics with "int3".
put etc/systemd/system/fewer-switches.service <<-END
	[Unit]
	DefaultDependencies=no
	RequiresMountsFor=/sys/kernel/debug
	Before=sysinit.target
	[Service]
	Type=oneshot
	WorkingDirectory=/sys/kernel/debug/sched
	ExecStart=sh -ec 'chcpu -d 1; echo NO_WAKEUP_PREEMPTION >features; chcpu -e 1; echo 20000000 >base_slice_ns'
	[Install]
	RequiredBy=sysinit.target
END
systemctl --root "$root" enable fewer-switches

ssh-keygen -q -t ed25519 -N '' -C lab -f "$dir/key"
put home/debian/.ssh/authorized_keys <"$dir/key.pub"
put etc/sudoers.d/debian <<<'debian ALL=(ALL) NOPASSWD:ALL'
chroot "$root" sh -c 'useradd -s /bin/bash debian && chown -R debian: /home/debian'

case $system in
cloud)
	put etc/systemd/network/10-lab.network <<-END
		[Match]
		Name=en*
		[Network]
		Address=$address
		Gateway=$gateway
		DNS=$gateway
	END
	ln -sf ../run/systemd/resolve/stub-resolv.conf "$root/etc/resolv.conf"
	systemctl --root "$root" enable systemd-networkd
	;;
enterprise)
	(umask 077 && put etc/NetworkManager/system-connections/lab.nmconnection) <<-END
		[connection]
		id=lab
		type=ethernet
		[ipv4]
		method=manual
		address1=$address,$gateway
		dns=$gateway
		[ipv6]
		method=link-local
	END
	ln -sf ../run/NetworkManager/resolv.conf "$root/etc/resolv.conf"
	sed -i s/^SELINUX=.*/SELINUX=enforcing/ "$root/etc/selinux/config"
	# Debian's policy lets neither firewalld nor a container runtime work. Red Hat's confines no runtime.
	printf '(typepermissive %s)\n' firewalld_t dockerd_t spc_t | put root/lab.cil
	chroot "$root" semodule --noreload --install /root/lab.cil
	put etc/systemd/system/firewalld.service.d/emulated.conf <<<$'[Service]\nTimeoutStartSec=10min'
	chroot "$root" setfiles -F -m /etc/selinux/default/contexts/files/file_contexts /
	;;
esac

mv "$root"/boot/vmlinuz-* "$dir/kernel"
mv "$root"/boot/initrd.img-* "$dir/initrd"
mke2fs -q -t ext4 -E lazy_itable_init=0,lazy_journal_init=0 -d "$root" "$dir/disk" 20G
rm -rf --one-file-system "$root"
