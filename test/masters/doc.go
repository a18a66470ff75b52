// Package masters tests real masters in the lab of systemd hosts (build tag lab): the commands that
// a user has, with real Kubernetes components. Run `make build kube` first, as for test/e2e.
//
// A test gets the default cluster, whose masters are nodes, unless it asks for controlPlaneOnly.
package masters
