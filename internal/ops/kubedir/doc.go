// Package kubedir chooses the directories of Kubernetes' binaries on a machine: where hactl kube get
// puts them, which ones hactl kube ls shows, and where hactl dev takes them from. Package binaries
// fills and inspects them.
package kubedir
