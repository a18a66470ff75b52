// Package annotations names the annotations by which optional parts tell the core to leave an object alone.
package annotations

// ProvisionedBy names who deletes a PersistentVolume: Provisioner or Keeper.
const ProvisionedBy = "pv.kubernetes.io/provisioned-by"

// The values of ProvisionedBy for a built-in volume.
const (
	Provisioner = "rancher.io/local-path"
	Keeper      = "hactl.dev/keep-deleted"
)

// Undeleting marks an object that hactl undelete has not finished.
const Undeleting = "hactl.dev/undeleting"
