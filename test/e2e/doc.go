// Package e2e contains the end-to-end tests. They run real Kubernetes components with hactl dev,
// and control them only with commands that users have. They need -tags e2e, and bin/ after `make
// build kube`.
//
// A cluster of three masters has the machine to itself. Beside clusters that start, an API server
// can get no CPU for a second; balancers and status then rightly take it to hang. Only tests with
// one master run in parallel.
package e2e
