# install PACKAGE… writes to a log, so that it finishes even if the connection ends. restic comes from the distribution; what is printed about it is a warning.
install() {
	[ "$1" = restic ] || { install_as "$1" "$@"; return; }
	case :$PATH: in *:/usr/local/bin:*) ;; *) PATH=/usr/local/bin:$PATH ;; esac # sudo may leave it out, and systemd does not
	by_hand='put a release from https://github.com/restic/restic/releases at /usr/local/bin/restic'
	if ! restic version >/dev/null 2>&1; then
		mkdir -p $cache
		if has apt-get; then install_as .deb restic
		elif has dnf; then (install_as .rpm restic) || fail "on RHEL and its derivatives, restic comes from EPEL: enable that repository, or $by_hand"
		elif has zypper; then install_as zypper restic
		else fail "it has neither apt, dnf nor zypper: $by_hand"; fi
	fi
	version=$(restic version | cut -d ' ' -f 2)
	case $version in 0.[0-9].* | 0.1[0-3].*) echo "its restic $version is too old to restore the copies of other nodes: $by_hand" ;; esac
}
install_as() { # FORMAT PACKAGE…
	format=$1
	shift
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
	zypper) ZYPP_LOCK_TIMEOUT=300 zypper --non-interactive install --no-recommends "$@" ;;
	*) dnf install -y --setopt=install_weak_deps=False "$@" ;;
	esac </dev/null >>$log 2>&1 || fail "the installation failed ($log): $(tail -n 5 $log | tr '\n' ' ')"
}
