# forget_node KUBECTL NAME deletes the node of a machine that is gone. Kubernetes takes a minute to notice that,
# counted from the recovery if it had lost its quorum.
forget_node() {
	export KUBECONFIG=/etc/kubernetes/admin.conf NO_PROXY='*'
	ready=$("$1" get node --ignore-not-found -o 'jsonpath={.status.conditions[?(@.type=="Ready")].status}' -- "$2")
	[ "$ready" != True ] || "$1" wait --for=condition=Ready=Unknown --timeout=2m "node/$2" ||
		fail "its node is still ready, but ssh does not lead to it: run hactl leave --drain on it, or switch it off"
	"$1" delete node --ignore-not-found -- "$2"
}
