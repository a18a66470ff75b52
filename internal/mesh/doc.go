// Package mesh configures the memberlist library for a few masters: encrypted, with the
// cluster's name as the label, quick to notice a lost node, and with few log lines. Gossip and
// the rendezvous are two separate meshes, each with its own keys and ports.
package mesh
