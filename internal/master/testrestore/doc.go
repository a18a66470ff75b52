// Package testrestore decides whether etcd's data, a configuration and a set of keys make a cluster
// that serves. It starts an API server on them, for the scheduled test restore and before every real one:
//
//	every key ──▶ decrypt it ──▶ compare it with the configuration
//	files ──▶ a private root directory ──▶ kube-apiserver ──▶ list each resource, read a Secret
//	                                             │
//	                                  a temporary etcd member
//
// The API server reads no file outside that directory, listens on a loopback port, and reaches no
// webhook or aggregated API: those in the data belong to the real cluster. It does use the machine's
// KMS plugin, without which nothing can be decrypted.
//
// The package does not start the controller manager, which would act on the data. It checks what
// makes that exit: the nodes' pod ranges.
package testrestore
