// Package adopt examines a running kubeadm cluster. It collects the facts for package plan, and changes
// nothing.
package adopt
