# import ARCHIVE SHA256 loads images into containerd.
import() {
	systemctl start containerd
	hactl image import --yes "$1"
	mkdir -p $cache/imported
	touch "$cache/imported/$2"
}
