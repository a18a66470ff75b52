#!/bin/sh
# Adds hactl's repository to apt or dnf, and installs packages from it (default: hactl). It can be repeated.
#
#   curl -fsSL @URL@/install.sh | sudo sh -s -- hactl hactl-kube hactl-node
#
# HACTL_REPOSITORY names a mirror. Only what the key below has signed is accepted from there:
# @FINGERPRINT@

{ # The shell runs nothing before it has read the closing brace, so a partial download does nothing.
set -eu
umask 022

key() {
	cat <<'KEY'
@KEY@
KEY
}

fail() {
	echo "install.sh: $*" >&2
	exit 1
}

# put FILE: replaces it atomically by the standard input.
put() {
	mkdir -p "${1%/*}"
	cat >"$1~"
	mv -f "$1~" "$1"
}

# Both try the repository before they add it, since a broken one would fail every later update.
with_apt() {
	key | put /etc/apt/keyrings/hactl.asc
	echo "deb [signed-by=/etc/apt/keyrings/hactl.asc] $url/deb stable main" >"$trial/hactl.list"
	apt-get update -o Dir::Etc::SourceList="$trial/hactl.list" -o Dir::Etc::SourceParts=- \
		-o APT::Get::List-Cleanup=false -o APT::Update::Error-Mode=any || fail "$unusable"
	put /etc/apt/sources.list.d/hactl.list <"$trial/hactl.list"
	apt-get update || echo "install.sh: going on, although apt could not update all of its other sources" >&2
	DEBIAN_FRONTEND=noninteractive apt-get install --yes -o DPkg::Lock::Timeout=300 -o Dpkg::Options::=--force-confold "$@"
}

with_dnf() {
	key | put /etc/pki/rpm-gpg/RPM-GPG-KEY-hactl
	cat >"$trial/hactl.repo" <<REPO
[hactl]
name=hactl
baseurl=$url/rpm
gpgcheck=1
repo_gpgcheck=1
gpgkey=file:///etc/pki/rpm-gpg/RPM-GPG-KEY-hactl
REPO
	dnf --assumeyes --refresh --setopt=reposdir="$trial" --setopt=hactl.skip_if_unavailable=0 makecache || fail "$unusable"
	put /etc/yum.repos.d/hactl.repo <"$trial/hactl.repo"
	dnf --assumeyes install "$@"
}

url=${HACTL_REPOSITORY:-@URL@}
url=${url%/}
case $url in
*[!A-Za-z0-9._~:/+-]*) fail "HACTL_REPOSITORY may only have letters, digits and ._~:/+-" ;;
http://?* | https://?*) ;;
*) fail "HACTL_REPOSITORY must begin with https:// or http://" ;;
esac
unusable="nothing was installed: $url is unreachable, or not signed with the key @FINGERPRINT@ (see above)"

[ $# -gt 0 ] || set -- hactl
for package; do
	case $package in
	hactl* | podmaster*) ;;
	*) fail "'$package' is no package of hactl; usage: sh install.sh [hactl] [hactl-kube] [hactl-node] [hactl-lb] [podmaster]" ;;
	esac
done
[ "$(uname -s)" = Linux ] || fail "the packages are for Linux; on macOS, unpack hactl_VERSION_darwin_ARCH.tar.gz"
[ "$(id -u)" = 0 ] || fail "only root can install packages: run it with sudo sh"

trial=$(mktemp -d)
trap 'rm -rf "$trial"' EXIT
# The standard input may be this script.
if command -v apt-get >/dev/null; then
	with_apt "$@" </dev/null
elif command -v dnf >/dev/null; then
	with_dnf "$@" </dev/null
else
	fail "this machine has neither apt-get nor dnf: unpack the .tar.gz packages with tar -C / -xzf"
fi
}
