// Package kube creates the command lines of kube-apiserver, kube-scheduler and
// kube-controller-manager from the cluster's configuration, and the files that they refer to.
//
//	cluster.yaml + layout + master ──▶ argv           (pure: no clock, no disk)
//	                               └─▶ WriteFiles     (etc/kubernetes/*.yaml)
//
// The flags follow the CIS Kubernetes benchmark, with these exceptions:
//
//   - Anonymous requests are not disabled but restricted to /livez, /readyz and /healthz, by an
//     AuthenticationConfiguration: balancers need them.
//   - The scheduler and the controller manager listen on the master's loopback address; without
//     credentials, only their health paths answer.
//   - Privileged containers are allowed, since network plugins need them. Restrict them with Pod
//     Security labels on namespaces.
//
// An AuthenticationConfiguration and --oidc-* flags exclude each other, so apiServer.oidc is
// written into that file, and --anonymous-auth and --oidc-* are rejected in extraArgs. A user's
// own file is used as it is; if it has no rule for anonymous requests, ours is added.
//
// extraArgs override all of hactl's flags, even those on which safety depends. override.go keeps
// hactl's value beside the user's where that is safe, and Hazards says what the other overrides do.
//
// # etcd-servers
//
// See apiserver.go for which members an API server talks to, and why.
package kube
