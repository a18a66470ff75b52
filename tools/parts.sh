# shellcheck shell=bash
# For scripts that run for hours, in parts, and go on where they stopped: bench/figures and test/nightly.
# The script defines parts, which prints a line for each: name, time limit in minutes, command.

# key PART prints what a pass of that part belongs to, besides its command. A script may define its own.
key() { :; }

# source_key PACKAGE… prints a key that changes with the binaries and with the tests of these packages.
source_key() { go run ./test/suite -key -tag "$(sed -n 's/^TAGS *:= //p' Makefile)" "$@"; }

# run_parts DIR [PART…] runs these parts, or all, one after the other, also after one has failed.
# A part's output is in DIR/PART.log. One that has passed with its current key is not repeated.
run_parts() {
	local dir=$1 command out status result group='' failed=''
	local -x part limit
	local -A passed
	shift
	for part; do
		if ! parts | cut -d' ' -f1 | grep -xF -- "$part" >/dev/null; then
			echo "$0: no part \"$part\"; there are: $(parts | cut -d' ' -f1 | xargs)" >&2
			return 2
		fi
	done
	mkdir -p "$dir"
	echo "the output is in $dir"
	while read -r part limit command; do
		[[ $# == 0 || " $* " == *" $part "* ]] || continue
		passed[$part]=$dir/$part.$({ key "$part" && echo "$command"; } | sha256sum | cut -c-16).done
		[[ -e ${passed[$part]} ]] || printf 'due      %-15s%s\n' "$part" "$(cat "$dir/$part.took" 2>/dev/null || echo no time yet)"
	done < <(parts)

	trap 'stop_group "$group"; exit 130' HUP INT TERM
	while read -r part limit command; do
		[[ $# == 0 || " $* " == *" $part "* ]] || continue
		out=$dir/$part
		printf '%(%T)T %-15s' -1 "$part"
		if [[ -e ${passed[$part]} ]]; then
			echo "already done"
			continue
		fi
		{ describe && printf 'command:  %s\n\n' "$command"; } >>"$out.log"
		timeout --kill-after 1m "${limit}m" bash -euc "$command" >>"$out.log" 2>&1 </dev/null &
		group=$! SECONDS=0 status=0
		wait "$group" || status=$?
		stop_group "$group"
		case $status in
		0) result="done" && touch "${passed[$part]}" ;;
		124) result="TIMED OUT" failed+=" $part" ;;
		*) result=FAILED failed+=" $part" ;;
		esac
		echo "last took $SECONDS s" >"$out.took"
		echo "$result after $SECONDS s" | tee -a "$out.log"
	done < <(parts)

	if [[ $failed ]]; then
		echo "$0: these failed:$failed; the same command tries them again" >&2
		return 1
	fi
}

describe() {
	echo "commit:   $(git rev-parse HEAD)"
	git status --short | sed 's/^/changed:  /'
	echo "date:     $(date -u +%FT%TZ)"
	echo "hardware: $(nproc) cores, $(lscpu | sed -n 's/^Model name: *//p'), $(awk '/^MemTotal/ {printf "%.0f", $2 / 2^20}' /proc/meminfo) GiB"
	echo "system:   $(. /etc/os-release && echo "$PRETTY_NAME"), $(uname -srm), $(go env GOVERSION)"
	echo "load:     $(cut -d' ' -f1-3 /proc/loadavg)"
}

# stop_group ends what is left of a part's process group, which gets a minute to shut its clusters down.
stop_group() {
	kill -TERM -- "-$1" || return 0
	for _ in {1..60}; do
		sleep 1
		kill -0 -- "-$1" || return 0
	done
	kill -KILL -- "-$1" || true
} 2>/dev/null

# gotest is for the parts' commands. A test that hangs prints its goroutines before the part's time is over.
gotest() { go test -vet=off -count=1 -timeout "$((limit * 57))s" -v "$@"; }

# Go compiles as in the Makefile.
GOFLAGS="$(go env GOFLAGS) -trimpath -gcflags=all=-dwarf=false"
export CGO_ENABLED=0 GOFLAGS
export -f gotest
