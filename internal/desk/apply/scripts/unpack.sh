# unpack PACKAGE DIR extracts a package without installing it. A minimal system with rpm may lack tar.
unpack() {
	case $1 in
	*.deb) dpkg-deb -x "$1" "$2" ;;
	*)
		cd "$2"
		if has tar && has gzip; then rpm2archive - <"$1" | tar -xz
		elif has cpio; then rpm2cpio "$1" | cpio -id --quiet
		else fail "it has neither tar nor cpio to unpack a package: dnf install tar gzip"; fi
		;;
	esac
}
