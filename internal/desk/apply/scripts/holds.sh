# holds FILE SHA256 succeeds if the file has that checksum.
holds() { [ -f "$1" ] && [ "$(sha256sum <"$1" | cut -d' ' -f1)" = "$2" ]; }
