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
