package programs

import "path/filepath"

// Cloud is a cloud controller manager on k8s.io/cloud-provider. Like Addons, it shares its compiled packages with Kube.
func Cloud(root string) (Set, error) {
	module := filepath.Join(root, "test", "images", "cloud")
	version, err := required(module, "k8s.io/cloud-provider")
	return Set{Name: "cloud", Module: module, Version: version, Tags: "notest,grpcnotrace", Programs: []Program{{Name: "cloud", Package: "."}}}, err
}
