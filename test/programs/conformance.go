package programs

import "path/filepath"

// Conformance is the set with Kubernetes' conformance suite, e2e.test, and the programs in its images.
func Conformance(root string) (Set, error) {
	const tests = "k8s.io/kubernetes/test/"
	set, err := kubernetes(filepath.Join(root, "test", "conformance", "upstream"), "conformance")
	set.Released = false
	set.Flags = []string{"-gcflags=" + tests + "e2e/...=" + unoptimized} // so the specs compile sooner
	set.Programs = []Program{
		{Name: "e2e.test", Package: tests + "e2e", Command: []string{"test", "-c", "-vet=off"}},
		{Name: "agnhost", Package: tests + "images/agnhost"},
		{Name: "nnp", Package: tests + "images/nonewprivs"},
		{Name: "sample-apiserver", Package: "k8s.io/sample-apiserver"},
	}
	return set, err
}
