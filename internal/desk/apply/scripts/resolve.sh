# resolve DIR DRY PACKAGE… exits with 4, and prints os-release, if the repositories lack a dependency. If DRY is
# true, the lists that it downloads go to DIR.
resolve() {
	dir=$1 dry=$2 log=$1/resolve.log
	shift 2
	case $1 in
	*.deb)
		conf=$dir/apt.conf
		echo 'Dir::Log::Planner "";' >"$conf"
		! $dry || printf '%s\n' "Dir::Cache \"$dir\";" '#clear APT::Update;' >>"$conf"
		set -- -c "$conf" install -s -y --no-install-recommends --allow-downgrades --allow-change-held-packages "$@"
		apt_get "$@" || {
			! $dry || { mkdir -p "$dir/lists/partial"; echo "Dir::State::Lists \"$dir/lists\";" >>"$conf"; }
			: >"$log"
			apt_get -c "$conf" update
			# In the middle of an unattended upgrade, packages only seem broken. install waits for its end.
			apt_get "$@" || { grep -q -e --fix-broken "$log" && [ -n "$(dpkg --audit)" ]; }
		}
		;;
	*)
		own=
		! $dry || own="--setopt=cachedir=$dir/dnf --setopt=system_cachedir=$dir/dnf --setopt=logdir=$dir"
		dnf makecache -y $own >/dev/null 2>&1 || : # --assumeno would also decline the key of a repository with repo_gpgcheck
		LC_ALL=C dnf install --assumeno $own --setopt=install_weak_deps=False "$@" >"$log" 2>&1 || grep -q 'Operation aborted' "$log"
		;;
	esac </dev/null || { cat /etc/os-release || :; cat "$log" >&2; exit 4; }
}
