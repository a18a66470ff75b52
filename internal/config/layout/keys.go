package layout

// Keys and prefixes in etcd. Released versions read and write them during an upgrade, and backups
// contain them, so none may be renamed.
const (
	KeyRoot = "/hactl/" // everything that hactl stores is below it

	KeyProbe       = KeyRoot + "probe"          // never written; reading it proves a quorum
	KeyGenerations = KeyRoot + "generations/"   // a record of each restore and recovery
	KeySingletons  = KeyRoot + "singletons/"    // podmaster's leases
	KeyVIPClients  = KeySingletons + "vip/will" // the virtual IP's connections; an outdated list does no harm

	KeyRestartLock = KeyRoot + "watchdog/restart"   // held by whoever takes a component down
	KeyRestartLog  = KeyRoot + "watchdog/restarts/" // the watchdogs' recent restarts
	KeyQuarantined = KeyRoot + "watchdog/marks/"    // a record of each quarantined master
	KeyReboot      = KeyRoot + "watchdog/reboot"    // the last reboot by a watchdog

	KeyBackup    = KeyRoot + "v1/backup/"      // the backups' identity, state and locks
	KeyFences    = KeyRoot + "v1/etcd/fences/" // they keep a repeated write from being applied twice
	KeyRotations = KeyRoot + "v1/rotation/"    // a record of each key rotation
	KeyToken     = KeyRoot + "v1/token"        // the control-plane join token
	KeyUpgrade   = KeyRoot + "v1/upgrade"      // the record of the upgrade

	KeyAdoption    = KeyRoot + "v1/adoption"     // how far each master is in hactl adopt
	KeyMaintenance = KeyRoot + "v1/maintenance/" // a record of each machine in maintenance
	KeyHeldPods    = KeyRoot + "v1/held-pods/"   // a marker for each pod that must not start yet

	KeyAddons         = KeyRoot + "v1/addons/" // the add-ons: objects, inventories, health
	KeyAddonsWanted   = KeyAddons + "wanted/"  // a record of each
	KeyAddonsSettings = KeyAddons + "settings" // what the built-in ones are rendered from
	KeyAddonsLease    = KeyAddons + "applier/" // the lease of the agent that applies them
)
