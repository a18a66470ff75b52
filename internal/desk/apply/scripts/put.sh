# put FILE MODE SIZE replaces a file by the input, if that is complete.
put() {
	mkdir -p "$(dirname "$1")"
	umask 077
	cat >"$1.part" && [ "$(wc -c <"$1.part")" -eq "$3" ] || { rm -f "$1.part"; fail "write $1: the disk is full, or the connection was lost"; }
	chmod "$2" "$1.part"
	sync "$1.part"
	mv -f "$1.part" "$1"
}
