// Package images names the container images that every node needs.
package images

// Pause is the image of every pod's sandbox. Nodes use it whatever their containerd's own default is,
// so that a mirror or a bundle needs only this one.
const Pause = "registry.k8s.io/pause:3.10.2"
