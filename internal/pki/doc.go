// Package pki creates and renews the keys and certificates of a cluster: one set of CAs for all
// masters, and each master's own leaf certificates and kubeconfigs.
//
//	ca ─────────────── apiserver · apiserver-kubelet-client · admin, scheduler, controller-manager .conf
//	etcd/ca ────────── etcd/server · etcd/peer · etcd/healthcheck-client · apiserver-etcd-client
//	        └───────── hactl/agent · hactl/admin            (O=hactl:masters)
//	                   hactl/podmaster                      (O=hactl:leases)
//	front-proxy-ca ─── front-proxy-client
//	sa.key, sa.pub ─── service account tokens
//	hactl/gossip.key ─ the masters' gossip
//
// Guarantees:
//
//   - A CA is only created once. If some files of the set are missing or damaged, Ensure refuses
//     and names them: a second CA would split the cluster into two that do not trust each other.
//   - Ensure is idempotent: it keeps valid files, and reissues those that are missing, expired,
//     about to expire, signed by another CA or issued for other names. After a crash at any
//     point, the next run repairs the files.
//   - Renewing a certificate keeps its key, so it atomically replaces one file: programs always
//     find a matching pair.
//   - Rewriting a file with a key keeps the same inode (WriteSecret), so that the file stays
//     hidden from programs that do not need it.
//   - Certificates are signed locally with the CA's key. So certificates that expired while the
//     machine was off do not prevent their own renewal.
//   - hactl's own certificates are signed by etcd's CA, not by Kubernetes': Kubernetes signs
//     client certificates with its CA for everybody who may approve signing requests, and they
//     could become masters.
//
// This package does not use the Kubernetes API or the network, and reads no configuration.
package pki
