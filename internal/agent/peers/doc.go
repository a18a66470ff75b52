// Package peers has the agent's parts that talk to other machines.
//
//	Gossip       knows the other masters' states, and tells the balancer which it suspects
//	Announcer    gossips this master's state
//	Clocks       compares the other masters' clocks with ours
//	Ports        finds ports of other masters that a firewall blocks
//	Rendezvous   gives the configuration and the shared keys to new machines with a valid token
package peers
