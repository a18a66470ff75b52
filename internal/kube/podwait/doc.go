// Package podwait says why the pods that a node needs do not run, while a command waits for them on that node.
//
// A failed pull and a crash are in a pod's status. A failed sandbox is not: the kubelet only reports that in an
// event, which a node may not read, and in its log. So the Watcher also reads the kubelet's journal, and the last
// line of a container that has crashed.
//
// problem.go judges a pod, logs.go reads the two logs, and watcher.go asks the API. A Watcher only explains: if it
// cannot find something out, the command goes on waiting as it would without it.
package podwait
