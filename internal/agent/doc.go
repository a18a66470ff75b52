// Package agent is the daemon of each master. It runs parts, each of which is a supervise.Runner. parts.go
// lists them, shared.go creates what all may use (part.Env), and wire.go passes each what it needs of
// others. optional.go adds those that a master can do without. api.go and status.go serve what they report.
//
// The small parts are files here: addons.go, upgrade.go, configwatch.go and notify.go. The others
// are grouped by subject:
//
//	repair      the watchdog, quarantine and reboot
//	member      the etcd member: learners, rebuilds, upkeep, the stand-in
//	spare       replacing a lost master with a spare
//	keys        certificates, and rotations of shared keys
//	backups     scheduled backups and test restores
//	kubetasks   role bindings, nodes, kubelets' certificates, the API server's cache
//	telemetry   for the add-ons logging and monitoring: their certificates, and this master's logs (logship)
//	peers       gossip, clocks, ports, the rendezvous for new machines
//	observe     events and trends
//
// They share etcdconn (connections to etcd), probe (health checks), command (runs hactl) and supervise.
//
// A part that fails is restarted alone, and reported in the log, a metric, an event and hactl status.
// The agent exits, for its supervisor to start it again, only if it cannot read its keys at the
// start or serve one of its ports (API, metrics, gossip), if its configuration or a CA has changed,
// or if a spare has become a master.
//
// Clients' traffic does not pass through the agent, with one exception: while this master's etcd
// member is down, the stand-in forwards the API server's requests to the other members. The agent
// takes the cluster's restart lock for restarts and etcd's upkeep; if it dies, the lock stays taken
// until its lease expires.
//
// On a spare, which has no etcd member and serves nothing, the parts for those do not run.
package agent
