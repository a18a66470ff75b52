# take_over GOAL gives this run a scratch directory of its own. Removing an earlier run's ends that run's command.
take_over() {
	umask 077
	[ ! -d $scratch ] || { exec 8<$scratch; rm -rf $scratch; flock -w 60 8 || :; }
	mkdir $scratch
	echo "$1" >$scratch/goal
}
