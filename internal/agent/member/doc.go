// Package member has the agent's parts that maintain this master's etcd member.
//
//	Learners   promotes new members, and removes those that never start
//	Rejoiner   rebuilds the member if its data is damaged, rolled back or of an older generation
//	Upkeep     compacts, defragments, and forecasts growth
//	StandIn    serves the API server's etcd requests while the member is down
//	Records    tells other masters what data this one has
//
// The rules are pure functions, here or in etcdcluster; the parts collect the facts and act.
package member
