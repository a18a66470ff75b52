# tidy UPLOAD… removes them. It also removes those of earlier runs, unless they are behind a link or on a disk that
# may have other uses.
tidy() {
	rm -f "$@"
	[ -L $cache/uploads ] || mountpoint -q $cache/uploads || { rm -f $cache/uploads/*; rmdir $cache/uploads; }
}
