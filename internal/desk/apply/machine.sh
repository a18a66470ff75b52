# What hactl apply runs on a machine, as root: this paragraph, and one of the others.
set -eu
state=/var/lib/hactl cache=/var/cache/hactl scratch=/run/hactl-apply
has() { command -v "$1" >/dev/null; }
fail() { echo "$*" >&2; exit 1; }
apt_get() { # also waits for the locks that DPkg::Lock::Timeout does not cover
	n=0
	until LC_ALL=C apt-get "$@" >>"$log" 2>&1; do
		tail -n 3 "$log" | grep -Eq '^E: Could not get lock .*(lists|archives)/lock' && [ $((n += 1)) -lt 150 ] && sleep 2 || return 1
	done
}

# survey BINDIR prints lines of KEY VALUE, and changes nothing.
survey() {
	set +e
	file() { [ ! -f "$2" ] || echo "$1 $(base64 <"$2" | tr -d '\n')"; }
	echo "boot $(cat /proc/sys/kernel/random/boot_id)"
	echo "arch $(uname -m)"
	[ ! -d /run/systemd/system ] || echo systemd
	echo "free $(df -Pk /var/cache /usr | awk 'NR > 1 { print $4 }' | sort -n | head -n 1)"
	if has apt-get; then
		echo format deb
		dpkg-query -W -f '${db:Status-Status} package-${Package} ${Version}\n' hactl hactl-kube hactl-node 2>/dev/null | sed -n 's/^installed //p'
	elif has dnf; then
		echo format rpm
		rpm -q --qf 'package-%{NAME} %{VERSION}\n' hactl hactl-kube hactl-node | grep '^package-'
	fi
	! has hactl || echo hactl
	if has kubelet || [ -x /usr/libexec/hactl/node/kubelet ]; then echo kubelet; fi
	own=$(command -v kubelet || command -v /opt/hactl/kube/kubelet)
	[ ! -x "$own" ] || echo "own-kubelet $("$own" --version)"
	[ ! -x /usr/libexec/hactl/node/kubelet ] || echo "packaged-kubelet $(/usr/libexec/hactl/node/kubelet --version)"
	[ ! -x /opt/hactl/node/kubelet ] || echo "downloaded-kubelet $(dirname "$(readlink /opt/hactl/node/kubelet)")"
	! has hactl || hactl kube get --help | grep -q -e --kubelet || echo old-hactl
	! has containerd || echo "containerd $(containerd --version)"
	case $(readlink "/proc/$(systemctl show -p MainPID --value kubelet)/exe") in *' (deleted)') echo old-kubelet ;; esac
	echo "imported $(ls $cache/imported 2>/dev/null | tr '\n' ' ')"
	for name in etcd-intent.json bootstrap.json worker.json kubernetes.json; do file $name $state/$name; done
	sed -n 's/^ *image: .*kube-apiserver[^:]*:\([^@"]*\).*/kubeadm \1/p' /etc/kubernetes/manifests/kube-apiserver.yaml 2>/dev/null
	[ ! -f $state-adopt/before.json ] || echo adopting
	(cd /etc/hactl/applied && sha256sum auth.json ca.crt proxy-login) 2>/dev/null | sed 's/^/copy /'
	file ca /etc/kubernetes/pki/ca.crt
	case $(readlink "$1/kube-apiserver") in
	v*/*) echo "kubernetes $(dirname "$(readlink "$1/kube-apiserver")")" ;;
	*) [ ! -x "$1/kube-apiserver" ] || echo "kubernetes $("$1/kube-apiserver" --version | cut -d' ' -f2)" ;;
	esac
	changed() { [ -z "$(find -L /etc/hactl/applied/* "$@" 2>/dev/null)" ] || echo changed; }
	if [ -f $state/bootstrap.json ] || [ -f $state/etcd-intent.json ]; then
		file config /etc/hactl/cluster.yaml
		changed /etc/hactl/cluster.yaml "$(command -v hactl)" -cnewer $state/bootstrap.json
		! ls /etc/hactl/cluster.yaml.d/*.yaml >/dev/null 2>&1 || echo drop-ins
		! systemctl -q is-active hactl-agent || echo running
	elif [ -f $state/worker.json ]; then
		changed "$(command -v hactl)" -cnewer $state/worker.json
		if report=$(hactl status -o json 2>/dev/null); then
			echo healthy
		elif hactl lb status >/dev/null 2>&1; then
			echo "balancer-is-ready $(printf %s "$report" | base64 | tr -d '\n')"
		fi
	fi
	echo end
}

# lock WHO keeps other administrators out until its input ends, or has been silent for a minute. The scratch
# directory, which is in memory and may have secrets, lasts as long.
lock() {
	umask 077
	exec 9>>$scratch.lock
	flock -w 5 9 || { cat $scratch.lock; exit 3; }
	echo "$1" >$scratch.lock
	trap 'rm -rf $scratch' EXIT
	trap exit HUP PIPE TERM
	rm -rf $scratch
	mkdir $scratch
	echo locked
	while [ -n "$(timeout 60 head -n 1 9>&-)" ]; do :; done
}

# put FILE MODE SIZE replaces a file by the input, if that is complete.
put() {
	mkdir -p "$(dirname "$1")"
	umask 077
	cat >"$1.part" && [ "$(wc -c <"$1.part")" -eq "$3" ] || { rm -f "$1.part"; fail "write $1: the disk is full, or the connection was lost"; }
	chmod "$2" "$1.part"
	sync "$1.part"
	mv -f "$1.part" "$1"
}

# holds FILE SHA256 succeeds if the file has that checksum.
holds() { [ -f "$1" ] && [ "$(sha256sum <"$1" | cut -d' ' -f1)" = "$2" ]; }

# workspace PARENT prints the name of a new directory, and removes it when the input ends, or has been silent for a minute.
workspace() {
	dir=$(mktemp -d "$1/hactl-check.XXXXXX")
	trap 'rm -rf "$dir"' EXIT
	trap 'exit 1' HUP PIPE TERM
	echo "$dir"
	while [ -n "$(timeout 60 head -n 1)" ]; do :; done
}

# unpack PACKAGE DIR extracts a package without installing it. A minimal system with rpm may lack tar.
unpack() {
	case $1 in
	*.deb) dpkg-deb -x "$1" "$2" ;;
	*)
		cd "$2"
		if has tar && has gzip; then rpm2archive - <"$1" | tar -xz
		elif has cpio; then rpm2cpio "$1" | cpio -id --quiet
		else fail "it has neither tar nor cpio to unpack a package: dnf install tar gzip"; fi
		;;
	esac
}

# resolve DIR DRY PACKAGE… exits with 4, and prints os-release, if the repositories lack a dependency. If DRY is
# true, the lists that it downloads go to DIR.
resolve() {
	dir=$1 dry=$2 log=$1/resolve.log
	shift 2
	case $1 in
	*.deb)
		conf=$dir/apt.conf
		echo 'Dir::Log::Planner "";' >"$conf"
		! $dry || printf '%s\n' "Dir::Cache \"$dir\";" '#clear APT::Update;' >>"$conf"
		set -- -c "$conf" install -s -y --no-install-recommends --allow-downgrades --allow-change-held-packages "$@"
		apt_get "$@" || {
			! $dry || { mkdir -p "$dir/lists/partial"; echo "Dir::State::Lists \"$dir/lists\";" >>"$conf"; }
			: >"$log"
			apt_get -c "$conf" update
			# In the middle of an unattended upgrade, packages only seem broken. install waits for its end.
			apt_get "$@" || { grep -q -e --fix-broken "$log" && [ -n "$(dpkg --audit)" ]; }
		}
		;;
	*)
		own=
		! $dry || own="--setopt=cachedir=$dir/dnf --setopt=system_cachedir=$dir/dnf --setopt=logdir=$dir"
		dnf makecache -y $own >/dev/null 2>&1 || : # --assumeno would also decline the key of a repository with repo_gpgcheck
		LC_ALL=C dnf install --assumeno $own --setopt=install_weak_deps=False "$@" >"$log" 2>&1 || grep -q 'Operation aborted' "$log"
		;;
	esac </dev/null || { cat /etc/os-release || :; cat "$log" >&2; exit 4; }
}

# install PACKAGE… writes to a log, so that it finishes even if the connection ends.
install() {
	trap '' HUP PIPE
	log=$cache/install.log
	: >$log
	case $1 in
	*.deb)
		export DEBIAN_FRONTEND=noninteractive NEEDRESTART_MODE=l
		set -- -y --no-install-recommends --allow-downgrades --allow-change-held-packages -o DPkg::Lock::Timeout=300 -o Dpkg::Options::=--force-confold "$@"
		held=$(apt-mark showhold | grep ^hactl) # against unattended upgrades; dpkg forgets it
		apt_get install "$@" || { apt_get update; dpkg --configure -a; apt_get install "$@"; }
		code=$?
		[ -z "$held" ] || apt-mark hold $held
		[ $code = 0 ]
		;;
	*) dnf install -y --setopt=install_weak_deps=False "$@" ;;
	esac </dev/null >>$log 2>&1 || fail "the installation failed ($log): $(tail -n 5 $log | tr '\n' ' ')"
}

# import ARCHIVE SHA256 loads images into containerd.
import() {
	systemctl start containerd
	hactl image import --yes "$1"
	mkdir -p $cache/imported
	touch "$cache/imported/$2"
}

# forget_node KUBECTL NAME deletes the node of a machine that is gone. Kubernetes takes a minute to notice that,
# counted from the recovery if it had lost its quorum.
forget_node() {
	export KUBECONFIG=/etc/kubernetes/admin.conf NO_PROXY='*'
	ready=$("$1" get node --ignore-not-found -o 'jsonpath={.status.conditions[?(@.type=="Ready")].status}' -- "$2")
	[ "$ready" != True ] || "$1" wait --for=condition=Ready=Unknown --timeout=2m "node/$2" ||
		fail "its node is still ready, but ssh does not lead to it: run hactl leave --drain on it, or switch it off"
	"$1" delete node --ignore-not-found -- "$2"
}

# tidy UPLOAD… removes them. It also removes those of earlier runs, unless they are behind a link or on a disk that
# may have other uses.
tidy() {
	rm -f "$@"
	[ -L $cache/uploads ] || mountpoint -q $cache/uploads || { rm -f $cache/uploads/*; rmdir $cache/uploads; }
}
