// Package addon is what hactl addon does. It writes only to etcd; the agents' applier changes Kubernetes.
//
//	files, or the stored objects ─▶ review: a server-side dry run ─▶ confirm what is deleted ─▶ store ─▶ wait
//
// Nothing is stored unless every object has passed the review, so a broken manifest changes nothing. Once it is
// stored, the change no longer depends on the command: an interrupted wait loses nothing.
//
// sync.go takes the same steps for hactl apply, for an add-on in cluster.yaml. ready.go is its wait for all of them:
// obstacle.go decides whether waiting helps, and ingress.go asks for a page.
package addon
