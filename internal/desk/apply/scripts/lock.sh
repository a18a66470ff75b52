# lock WHO keeps other administrators out until its input ends, or has been silent for a minute. The scratch
# directory, which is in memory and may have secrets, lasts as long, and then until the commands have ended that
# outlive their connection. The next lock ends those by removing the directory, since its run does what is left.
lock() {
	umask 077
	exec 9>>$scratch.lock
	flock -w 5 9 || { cat $scratch.lock; exit 3; }
	echo "$1" >$scratch.lock
	[ ! -d $scratch ] || { exec 8<$scratch; rm -rf $scratch; flock -w 60 8 || :; }
	mkdir $scratch
	exec 8<$scratch
	trap 'flock -u 9; flock 8; ! flock -n 9 || rm -rf $scratch' EXIT
	trap exit HUP PIPE TERM
	echo locked
	while [ -n "$(timeout 60 head -n 1 8<&- 9>&-)" ]; do :; done
}
