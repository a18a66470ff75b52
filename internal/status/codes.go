package status

// Codes of reasons: stable, for scripts and alerts. docs/reference/status.md lists them with their levels.
const (
	CodeNothingAnswers    = "nothing-answers"    // no part of the cluster answered
	CodeMasterUnreachable = "master-unreachable" // nothing on a master answers; replaces the reasons for its parts
	CodeUnknown           = "unknown"            // everything that answered is fine, but something did not answer

	CodeEtcdNoQuorum        = "etcd-no-quorum"        // etcd accepts no writes
	CodeEtcdTwoClusters     = "etcd-two-clusters"     // masters are in more than one cluster, each of which accepts writes
	CodeEtcdRewound         = "etcd-rewound"          // watchers have seen revisions that the cluster lacks
	CodeEtcdDiverged        = "etcd-diverged"         // a member has acknowledged writes that the others lack
	CodeEtcdUnknown         = "etcd-unknown"          // it is unknown whether etcd has a quorum
	CodeEtcdAlarm           = "etcd-alarm"            // NOSPACE or CORRUPT: etcd refuses requests
	CodeEtcdUnreachable     = "etcd-unreachable"      // a member does not respond
	CodeEtcdDataLost        = "etcd-data-lost"        // a member's data are missing, and nobody replaces it
	CodeEtcdNoLeader        = "etcd-no-leader"        // a member responds but sees no leader
	CodeEtcdMemberMissing   = "etcd-member-missing"   // a master has no member
	CodeEtcdMemberAddress   = "etcd-member-address"   // the members expect one at another address than the configured one
	CodeEtcdMemberAnew      = "etcd-member-anew"      // a member's data are useless, and its agent is replacing it
	CodeEtcdMemberOvertaken = "etcd-member-overtaken" // the cluster was restored without a member, which stays out
	CodeEtcdMemberForeign   = "etcd-member-foreign"   // a member belongs to no master
	CodeEtcdMemberUnstarted = "etcd-member-unstarted" // a member was added and never started
	CodeEtcdLearner         = "etcd-learner"          // a member is not a voter yet
	CodeEtcdBehind          = "etcd-behind"           // a member's data are far behind the leader's
	CodeEtcdNoSpare         = "etcd-no-spare"         // losing one more voter ends the quorum
	CodeEtcdDatabaseFull    = "etcd-database-full"    // a member's database is close to its quota
	CodeEtcdGrowing         = "etcd-growing"          // the database will reach its quota
	CodeEtcdUsage           = "etcd-usage"            // what takes up a database that is full
	CodeEtcdVersions        = "etcd-versions"         // members of different versions

	CodeAPIServerNone     = "apiserver-none"      // no API server is ready
	CodeAPIServerNotReady = "apiserver-not-ready" // an API server is not ready
	CodeAPIServerStale    = "apiserver-stale"     // an API server serves other data than etcd has
	CodeAPIServerUnknown  = "apiserver-unknown"   // an API server could not be asked

	CodeFrontDoor           = "front-door"             // nothing is served at the control-plane endpoint
	CodeFrontDoorSick       = "front-door-sick"        // it leads to an API server that is not ready, although another one is
	CodeFrontDoorUnknown    = "front-door-unknown"     // the control-plane endpoint could not be tried
	CodeVIPNoHolder         = "vip-no-holder"          // no master holds the virtual IP
	CodeVIPNoStandby        = "vip-no-standby"         // no other master could take it
	CodeBalancerNotServing  = "balancer-not-serving"   // a balancer serves nothing
	CodeBalancerUnknown     = "balancer-unknown"       // a balancer could not be tried
	CodeBalancerBackend     = "balancer-backend"       // a balancer does not use an API server that is ready
	CodeBackendDrained      = "backend-drained"        // somebody or a quarantine has drained a backend
	CodeSingletonNoHolder   = "singleton-no-holder"    // no master runs it
	CodeSingletonSilent     = "singleton-silent"       // its holder stopped renewing, and no other master took over
	CodeSingletonUnknown    = "singleton-unknown"      // it is unknown who runs it
	CodeSingletonNoStandby  = "singleton-no-standby"   // no other master could take over
	CodeSingletonPaused     = "singleton-paused"       // stopped on purpose
	CodeSingletonTooSlow    = "singleton-too-slow"     // an overloaded master keeps killing it
	CodeSingletonOutside    = "singleton-outside"      // its holder is not a member of the cluster
	CodeMasterOutside       = "master-outside"         // a machine runs as a master, but is not a member of the cluster
	CodeSpareMissing        = "spare-missing"          // a machine that would be a spare does not respond
	CodeSpareNotReady       = "spare-not-ready"        // a spare could not replace a master now
	CodeSpareTakesOver      = "spare-takes-over"       // a spare is replacing a lost master, or will
	CodeSpareHeld           = "spare-held"             // a spare would replace a lost master, but something prevents it
	CodeAgentUnreachable    = "agent-unreachable"      // a master's agent does not respond
	CodeAgentVersions       = "agent-versions"         // masters run different versions of hactl
	CodeClockSkew           = "clock-skew"             // a master's clock differs from this machine's
	CodeGossipLost          = "gossip-lost"            // a master does not see another one that answers us
	CodePortBlocked         = "port-blocked"           // a master cannot reach another one's port, probably because of a firewall
	CodeProcessNotActive    = "process-not-active"     // a process is not running, or not yet
	CodeProcessFlapping     = "process-flapping"       // a process was restarted again and again
	CodeWatchdogPaused      = "watchdog-paused"        // hung processes are not restarted
	CodeMasterMarked        = "master-marked"          // a master that cannot be repaired: others take over its work
	CodeAgentPartFailing    = "agent-part-failing"     // a part of an agent has failed within the last minutes, and was restarted
	CodeDiskLow             = "disk-low"               // a master's disk is nearly full
	CodeWatchdogHeld        = "watchdog-held"          // the watchdog wants to restart a process but may not
	CodeCertificateExpired  = "certificate-expired"    // expired, or not valid yet
	CodeCertificateExpiring = "certificate-expiring"   // at most 30 days left
	CodeCertificateBroken   = "certificate-unreadable" // missing, or not a certificate
	CodeCertificateOverdue  = "certificate-overdue"    // due, but cannot be reissued
	CodeKeyChange           = "key-change"             // a key rotation was started a day ago or earlier, and not finished
	CodeUpgrade             = "upgrade"                // an upgrade to another version is in progress, or has stopped
	CodeUpgradeNotFinal     = "upgrade-not-finalized"  // the control plane emulates the previous minor release
	CodeMaintenance         = "maintenance"            // a machine is in maintenance; replaces the reasons for a master's stopped units

	CodeRestoreUnfinished = "restore-unfinished" // a restore, or the undoing of one, has not finished on a master
	CodePodsHeld          = "pods-held"          // since a restore or a recovery, pods have had to wait for over a minute

	CodeAdmissionBlocked    = "admission-blocked"    // a webhook, policy or quota in the cluster prevents hactl's writes
	CodeServingCertificates = "serving-certificates" // an agent cannot approve kubelets' serving certificates
	CodeServicesUnreachable = "services-unreachable" // an API server cannot reach a webhook or an aggregated API
	CodeAPIServiceDown      = "apiservice-down"      // an aggregated API is not available
	CodePodAccess           = "pod-access"           // hactl-pods does not work on a node
	CodeLegacySecurity      = "legacy-security"      // a security setting is that of earlier releases, and cluster.yaml does not say so
	CodeTelemetry           = "telemetry"            // an agent cannot ship its master's logs, or renew an add-on's certificate

	CodeNodeSilent   = "node-silent"   // a majority of the masters does not hear a node
	CodeNodeGivenUp  = "node-given-up" // a silent node is fenced, and its pods run elsewhere
	CodeNodesHeld    = "nodes-held"    // too many nodes are silent, so nothing more is done
	CodeNodeUnfenced = "node-unfenced" // a node cannot fence itself, and there is no hook

	CodeWorkloadWaits   = "workload-waits"   // a workload waits for a lost node or a missing volume
	CodeCloudController = "cloud-controller" // nodes wait for it, or lack what it gives

	CodeAddonFailed   = "addon-failed"   // an add-on cannot be read, applied or pruned
	CodeAddonDegraded = "addon-degraded" // its objects have failed, or have not been ready for a long time
	CodeAddonStuck    = "addon-stuck"    // nobody applies it, or its objects do not go away

	CodeVolumeMissing       = "volume-missing"        // a volume's directory is gone
	CodeVolumeBackupFailing = "volume-backup-failing" // it cannot be copied
	CodeVolumeBackupLate    = "volume-backup-late"    // its last copy is too old, for no known reason
	CodeVolumeBackupBroken  = "volume-backup-broken"  // its copies have failed their test restore, or cannot be pruned
	CodeVolumeCopiesApart   = "volume-copies-apart"   // the latest copies of a namespace's volumes are not of one instant
	CodeVolumeGivenUp       = "volume-given-up"       // a deleted volume has had to make room
	CodeVolumesUnprotected  = "volumes-unprotected"   // the agent cannot do what addons.storage asks for

	CodeBackupFailing  = "backup-failing"   // backups fail, or a destination does not receive them
	CodeBackupLate     = "backup-late"      // the newest one is too old, for no known reason
	CodeBackupBroken   = "backup-broken"    // the newest one failed its test restore
	CodeBackupUnpruned = "backup-unpruned"  // old ones cannot be removed
	CodeBackupBehind   = "backup-behind"    // the continuous backup does not keep up
	CodeBackupNewChain = "backup-new-chain" // it has recently had to leave changes out
	CodeBackupKey      = "backup-key"       // nobody other than the masters can open them
	CodeBackupOwnDisks = "backup-own-disks" // they are lost with the masters
)
