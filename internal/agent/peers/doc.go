// Package peers has the agent's parts that talk to other machines.
//
//	Gossip       announces this master, and tells the balancer which masters look ill
//	Clocks       compares the other masters' clocks with ours
//	Ports        finds ports of other masters that a firewall blocks
//	Rendezvous   gives the configuration and the shared keys to new machines with a valid token
package peers
