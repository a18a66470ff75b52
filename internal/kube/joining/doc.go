// Package joining is the masters' part when machines become nodes or leave.
//
//	token ──▶ a Secret in Kubernetes ──▶ Ticket: the token, the CA, where the API is ──▶ a machine
//	a request with a token for one node ──Admit──▶ approved or denied
//	cluster.yaml ──Publish──▶ ConfigMaps ──▶ each node: who the masters are, how kubelets are set
//	workers' labels and taints ──Relabel, LabelNew──▶ their Node objects
//	a node that asks to go ──RemoveLeft──▶ its Node object is deleted
//
// Guarantees:
//
//   - A token only allows its owner to get a node's certificate from Kubernetes, under any name,
//     and to read what Publish writes, which contains no secrets.
//   - A token for one node gets one certificate, with that node's name, and none if the node was revoked.
//   - A node gets rid of no taint or label by leaving that it could not remove itself.
//   - Tokens are Kubernetes' own, and the ordinary ones are in kubeadm's group, so that they also work with
//     `kubeadm join` and with kubelets set up by hand.
//   - Objects that an administrator created under kubeadm's names stay as they are.
package joining
