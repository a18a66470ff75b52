// Package node turns hosts of the lab (test/hosts) into Kubernetes nodes, with a real kubelet
// and Debian's containerd and runc. EquipMachines, EquipPackage and Adapt leave all that they can to
// hactl; test/whole uses them. Equip and Install make a node by hand, with one image and a pod
// network that ends at the host:
//
//	cfg := hosts.Config{Hosts: 2}
//	err := node.Equip(ctx, &cfg)          // before the lab is up
//	image, err := node.Image(ctx, dir)    // podwork, as an OCI archive
//	err = node.Install(ctx, lab.Host(1), node.Options{Image: image})
//
// containerd.service is Debian's, and kubelet.service is from Kubernetes' packages. Install leaves
// both disabled and stopped, as on a machine before kubeadm init. Their configurations only turn
// off what the lab cannot provide, above all resource limits.
//
// `make kube` does not build the kubelet. To build it: `go run ./tools/kubebin
// node`.
package node
