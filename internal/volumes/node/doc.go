// Package node is the unit hactl-volumes, which looks after the directories of a node's volumes.
//
// It measures the deleted volumes, and names those that must go if their disk runs short. It deletes none itself.
package node
