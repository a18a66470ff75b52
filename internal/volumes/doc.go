// Package volumes is what masters, nodes and commands share about the volumes of the add-on storage.
//
//	agent/storage ── Spec, in a Secret ──▶ volumes/node (hactl-volumes) ── Report, in a ConfigMap ──▶ agent/storage
//
// A node can read only its own Spec, and write only its own Report.
//
// The volumes of a namespace are copied as a set, at one instant. If they are on several nodes, the Spec names a round
// each period, and those nodes meet on the namespace's Board, as package barrier describes. If an operator's resource
// controls the claims, its status is part of the set: see Owner.
//
// Kubernetes leaves the deletion of a released volume to the provisioner that its annotation names. With keepDeleted,
// the agent puts its own name there, and the provisioner's again when the time is over. So the reclaim policy stays the
// user's, and it is always the provisioner that deletes a volume's data.
//
// A restore is a Request on the volume, which only hactl volume restore makes. If it names another node, the volume is in
// that node's Spec from then on, and the agent moves it when the data is there.
package volumes
