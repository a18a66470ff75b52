// Package revoke shuts a node out of the cluster after its machine or its certificate was stolen.
//
// Kubernetes cannot revoke a certificate. With it, a deleted node registers again, and asks for a
// certificate of the next CA. So the node loses its rights instead, in this order:
//
//	an admission policy denies its writes ──▶ its Node, signing requests and pods are deleted
//
// The node authorizer only lets a node read the Secrets and ConfigMaps of its pods, and the pods'
// tokens end with them. The certificate itself is valid until it expires or the CA is replaced.
package revoke
