package images

import (
	"context"
	"path/filepath"

	"github.com/hactl/hactl/test/programs"
)

// optional returns the images of the add-ons storage, loadBalancer and ingress by their repositories.
func optional() map[string]Image {
	program := func(path string) map[string]Source {
		return map[string]Source{path: From(programs.Optional, filepath.Base(path))}
	}
	return map[string]Image{
		"docker.io/rancher/local-path-provisioner": {Programs: program("/usr/bin/local-path-provisioner"), Cmd: []string{"/usr/bin/local-path-provisioner"}},
		"docker.io/library/busybox":                Busybox(),
		"quay.io/metallb/controller":               {Programs: program("/controller"), Entrypoint: []string{"/controller"}},
		// Without the helpers for FRR.
		"quay.io/metallb/speaker": {Programs: program("/speaker"), Entrypoint: []string{"/speaker"}},
		// conda-forge's, some patch releases older.
		"docker.io/library/traefik": {Programs: map[string]Source{"/usr/local/bin/traefik": traefik}, Entrypoint: []string{"traefik"}, Debian: Loader()},
	}
}

// traefik returns the program without its symbols, which every node would pull and unpack.
func traefik(ctx context.Context) (string, error) {
	prefix, err := programs.Conda(ctx, "traefik", "3.7.1")
	if err != nil {
		return "", err
	}
	_, err = run(ctx, prefix, "sh", "-c", "[ -e stripped ] || { strip -o stripped.$$ bin/traefik && mv stripped.$$ stripped; }")
	return filepath.Join(prefix, "stripped"), err
}

// Guestbook contains a version of examples/guestbook.
func Guestbook(version string) Image {
	return Image{
		Name: "example.com/guestbook:" + version, Programs: map[string]Source{"/guestbook": Own("examples/guestbook")},
		Entrypoint: []string{"/guestbook"}, Env: []string{"VERSION=" + version}, User: "65532",
	}
}
