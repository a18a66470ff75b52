// Package protect reserves the ConfigMaps that machines and privileged pods follow for the cluster's administrators,
// with a ValidatingAdmissionPolicy (design/decisions/0046). Many programs get the right to write all ConfigMaps of
// kube-system, and these ones would make them root on every node.
//
// An administrator is whoever may delete the policy's binding, and so could end the protection anyway. That includes
// Kubernetes' controllers that delete a namespace's contents.
//
// With a cloud controller, a second policy reserves the nodes' further names and external addresses for it (addresses.go).
package protect
