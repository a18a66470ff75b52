package images

import "github.com/hactl/hactl/test/programs"

// CertManager returns the images of that version of cert-manager's chart. They only get certificates by ACME over HTTP.
func CertManager(version string) (all []Image) {
	for _, part := range []string{"controller", "webhook", "cainjector", "acmesolver", "startupapicheck"} {
		all = append(all, Image{
			Name: "quay.io/jetstack/cert-manager-" + part + ":" + version, Entrypoint: []string{"/" + part}, User: "1000",
			Programs: map[string]Source{"/cert-manager": From(programs.CertManager, "cert-manager")}, Links: map[string]string{"/" + part: "cert-manager"},
		})
	}
	return all
}
