# lock WHO GOAL keeps other administrators out until its input ends, or has been silent for a minute. The scratch
# directory, which is in memory and may have secrets, lasts as long, and then until the command has ended that
# outlives its connection. If an earlier run has left such a command, lock prints that run's goal, and ends nothing.
lock() {
	umask 077
	exec 9>>$scratch.lock
	flock -w 5 9 || { cat $scratch.lock; exit 3; }
	echo "$1" >$scratch.lock
	trap 'flock -u 9; exec 8<$scratch; flock 8; ! flock -n 9 || rm -rf $scratch' EXIT
	trap exit HUP PIPE TERM
	if [ -d $scratch ] && ! flock -n $scratch true; then
		echo "locked beside $(cat $scratch/goal 2>/dev/null)"
	else
		rm -rf $scratch
		mkdir $scratch
		echo "$2" >$scratch/goal
		echo locked
	fi
	while [ -n "$(timeout 60 head -n 1 9>&-)" ]; do :; done
}
