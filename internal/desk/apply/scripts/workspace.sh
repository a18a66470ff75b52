# workspace PARENT prints the name of a new directory, and removes it when the input ends, or has been silent for a minute.
workspace() {
	dir=$(mktemp -d "$1/hactl-check.XXXXXX")
	trap 'rm -rf "$dir"' EXIT
	trap 'exit 1' HUP PIPE TERM
	echo "$dir"
	while [ -n "$(timeout 60 head -n 1)" ]; do :; done
}
