package layout

// Names in the State directory. Released versions have written them, so none may be renamed. The
// package that writes a file defines its format.
const (
	BootstrapJournalName = "bootstrap.json"  // the finished steps of bootstrap, restore, leave or reset
	CommandLockName      = "bootstrap.lock"  // held by the command that changes this machine's role
	WorkerJournalName    = "worker.json"     // the finished steps of a worker
	RecoverJournalName   = "recover.json"    // the finished steps of a recovery
	RecoverScratchName   = "recover"         // a directory
	RestoreChangeName    = "restore.json"    // what a restore is replacing
	CheckpointsName      = "checkpoints"     // a directory
	UpgradeLockName      = "upgrade.lock"    // held by the process that upgrades this master
	NetworksName         = "networks.json"   // the address ranges and the domain that the cluster runs with
	RebootName           = "reboot.json"     // this machine has had its turn in an unfinished hactl reboot
	KubernetesName       = "kubernetes.json" // the version that this master runs, and the one that it emulates
	MachineIDName        = "machine"
	KubeFilesName        = "kube-files.json" // the Kubernetes files that hactl wrote
	FencePromisedName    = "fence-promised"  // the kubelet waits for the fencer

	WatchdogName      = "watchdog.json"
	RestartsAloneName = "restarts-alone.json" // restarts made while etcd was unreachable
	DrillName         = "drill.json"          // the fault that a drill has injected here
	DrillsName        = "drills.json"         // the results of past drills
	TakingPlaceName   = "taking-place"        // this spare is replacing a master
	OutsideName       = "outside.json"
	LogPositionsName  = "log-positions.json" // how far the journal and the audit log were shipped

	EtcdLockName           = "etcd.lock"        // held while the member runs
	EtcdIntentName         = "etcd-intent.json" // which cluster the member belongs to
	EtcdAbsencesName       = "etcd-absences.json"
	EtcdDiscardName        = "etcd-discard.json"
	EtcdRewoundName        = "etcd-rewound.json"
	EtcdDivergedName       = "etcd-diverged.json"
	EtcdExchangedName      = "etcd-exchanged.json"
	EtcdFaultName          = "etcd-fault.json"
	EtcdGenerationName     = "etcd-generation.json"
	EtcdGenerationNextName = "etcd-generation-next.json"
	EtcdGrowthName         = "etcd-growth.json"
	EtcdOutdatedName       = "etcd-outdated.json"
	EtcdRejoinName         = "etcd-rejoin.json"
	EtcdStartingName       = "etcd-starting.json"
)

// EncryptionName is the file in the Kubernetes directory that has the key with which Secrets are encrypted.
const EncryptionName = "encryption.yaml"

// FenceUnit is the unit that stops a node's pods when the node is cut off.
const FenceUnit = "hactl-fence.service"

// Where a node's programs are.
const (
	PackagedKubelet    = "/usr/libexec/hactl/node/kubelet" // from the package hactl-node
	DownloadedKubelets = "/opt/hactl/node"                 // a directory, with others than the package's
	PackagedCNIPlugins = "/usr/libexec/hactl/node/cni"     // a directory, from that package
	CNIPlugins         = "/opt/cni/bin"                    // the directory in which network plugins expect them
)
