# install PACKAGE… writes to a log, so that it finishes even if the connection ends. restic comes from the distribution.
install() {
	format=$1
	if [ "$1" = restic ]; then
		! has restic || return 0
		! has apt-get || format=.deb
		mkdir -p $cache
	fi
	trap '' HUP PIPE
	log=$cache/install.log
	: >$log
	case $format in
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
