# hactl apply runs this file and one of the others on a machine, as root. The machine may have no hactl yet.
set -eu
state=/var/lib/hactl cache=/var/cache/hactl scratch=/run/hactl-apply
has() { command -v "$1" >/dev/null; }
fail() { echo "$*" >&2; exit 1; }
apt_get() { # also waits for the locks that DPkg::Lock::Timeout does not cover
	n=0
	until LC_ALL=C apt-get "$@" >>"$log" 2>&1; do
		tail -n 3 "$log" | grep -Eq '^E: Could not get lock .*(lists|archives)/lock' && [ $((n += 1)) -lt 150 ] && sleep 2 || return 1
	done
}
