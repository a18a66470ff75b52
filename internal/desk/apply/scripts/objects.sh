# objects KUBECTL KINDS prints KIND/NAME for each object of these kinds. A master's binDir need not have kubectl.
objects() {
	kubectl=$(command -v "$1" || command -v kubectl) || fail "there is no kubectl in PATH or at $1: install it on this master"
	NO_PROXY='*' "$kubectl" --kubeconfig /etc/kubernetes/super-admin.conf --request-timeout=20s get "$2" -o name
}
