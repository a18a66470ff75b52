# await_survivor SECONDS waits for the command that an earlier run has left, and prints "running" if that goes on.
await_survivor() {
	[ ! -d $scratch ] || flock -w "$1" $scratch true || echo running
}
