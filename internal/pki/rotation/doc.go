// Package rotation replaces a key or CA that all masters share by a new one. It does so in stages,
// so that no master ever gets data that it cannot read, or a signature that it does not trust.
//
//	stage      accepted   used
//	trust      old, new   old
//	issue      old, new   new     then everything that was made with the old key is replaced
//	serve      old, new   new     only for a CA that clients must trust before servers use it
//	alone      new        new
//
// A command on any master sets the stage in etcd (Rotation.Run). The agent of each master installs
// the files of that stage, waits until the programs use them, and confirms this (Store.Follow). The
// next stage begins only when every master has confirmed the current one, so two masters are never
// more than one stage apart.
//
// Guarantees:
//
//   - The next step is a pure function of what the masters have confirmed (next).
//   - The command may be killed at any moment. Run it again, on any master, to continue. It then
//     asks all masters to confirm the stage once more, since etcd's data may come from a backup.
//   - An agent replaces a file only if its content belongs to the rotation (Spec.Install). A file
//     that somebody changed by hand is kept, and reported.
//   - The files are encrypted in etcd, and so in its snapshots.
//
// The package knows neither what the files contain nor which programs use them.
package rotation
