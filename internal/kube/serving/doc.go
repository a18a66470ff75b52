// Package serving approves kubelets' serving certificates, so that API servers can trust them:
// kubectl logs, exec and top need that.
//
//	kubelet ──asks──▶ CertificateSigningRequest ──Judge──▶ approved │ left to a person
//	                                                 ▲
//	       nodes, services, pods, the API servers' names, this machine's own kubelet
//
// Kubernetes signs such a request once somebody approves it, and approves none itself: the
// certificate vouches for who can be reached under a name or address. Guarantees:
//
//   - A node only gets a certificate for itself, requested with its own credentials.
//   - Nobody gets a certificate for a name or address that clients use for a service, a pod or the
//     API servers, since a node could then impersonate them. The exception is a master's own
//     kubelet, whose certificate only that master's agent approves, because it has the kubelet's
//     credentials on its disk.
//   - Other requests are not denied. They wait for `kubectl certificate approve`.
//
// Every master's agent does this, and none leads: an approval refers to the version of the
// request that was judged, so a second one has no effect.
package serving
