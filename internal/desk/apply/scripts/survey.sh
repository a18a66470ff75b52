# survey BINDIR prints lines of KEY VALUE, and changes nothing.
survey() {
	set +e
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
	! has containerd || echo "containerd $(containerd --version)"
	case $(readlink "/proc/$(systemctl show -p MainPID --value kubelet)/exe") in *' (deleted)') echo old-kubelet ;; esac
	echo "imported $(ls $cache/imported 2>/dev/null | tr '\n' ' ')"
	sed -n 's/^ *image: .*kube-apiserver[^:]*:\([^@"]*\).*/kubeadm \1/p' /etc/kubernetes/manifests/kube-apiserver.yaml 2>/dev/null
	(cd /etc/hactl/applied && sha256sum auth.json ca.crt proxy-login masters/*/*) 2>/dev/null | sed 's/^/copy /'
	node_certificate /etc/kubernetes/kubelet.conf /var/lib/kubelet/pki/kubelet-client-current.pem
	file ca /etc/kubernetes/pki/ca.crt
	case $(readlink "$1/kube-apiserver") in
	v*/*) echo "kubernetes $(dirname "$(readlink "$1/kube-apiserver")")" ;;
	*) [ ! -x "$1/kube-apiserver" ] || echo "kubernetes $("$1/kube-apiserver" --version | cut -d' ' -f2)" ;;
	esac
	facts=$(hactl facts 2>/dev/null)
	case $?$facts in
	'0{"kind":"MachineFacts"'*) printf 'facts %s\n' "$facts" ;;
	*) evidence ;;
	esac
	echo end
}

file() { [ ! -f "$2" ] || echo "$1 $(base64 <"$2" | tr -d '\n')"; }

# node_certificate KUBECONFIG FILE leaves out the key. It prints nothing if the kubelet keeps its certificate elsewhere.
node_certificate() {
	if [ ! -f "$1" ]; then
		echo node-certificate
	elif grep -qF "$2" "$1"; then
		echo "node-certificate $(sed -n '/BEGIN CERTIFICATE/,/END CERTIFICATE/p' "$2" 2>/dev/null | base64 | tr -d '\n')"
	fi
}

# evidence is for a machine whose hactl is missing, or too old to report its facts.
evidence() {
	! has hactl || hactl kube get --help | grep -q -e --kubelet || echo old-hactl
	for name in etcd-intent.json bootstrap.json worker.json kubernetes.json; do file $name $state/$name; done
	[ ! -f $state-adopt/before.json ] || echo adopting
	changed() { [ -z "$(find -L /etc/hactl/applied/* "$@" ! -type d 2>/dev/null)" ] || echo changed; }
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
}
