// Package masters tests real masters in the lab of systemd hosts (build tag lab): the commands that
// a user has, with real Kubernetes components. Run `make build kube` first, as for test/e2e.
//
// Each test declares its cluster, and gets nodes only if it is about them: see fixtures_lab_test.go.
package masters
