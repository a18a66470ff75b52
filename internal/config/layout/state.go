package layout

import "path/filepath"

// StateEntries returns patterns for the names of all that hactl creates in the State directory. Whatever removes
// the state removes only these, because that directory may be a disk that has other uses, or a link to one.
func StateEntries() []string {
	var l Layout
	files := []string{
		BootstrapJournalName, CommandLockName, WorkerJournalName, RecoverJournalName, RestoreChangeName, UpgradeLockName,
		NetworksName, RebootName, KubernetesName, MachineIDName, KubeFilesName, FencePromisedName,
		WatchdogName, RestartsAloneName, DrillName, DrillsName, TakingPlaceName, OutsideName, LogPositionsName,
		EtcdLockName, EtcdIntentName, EtcdAbsencesName, EtcdDiscardName, EtcdDivergedName, EtcdExchangedName, EtcdFaultName,
		EtcdGenerationName, EtcdGenerationNextName, EtcdGrowthName, EtcdOutdatedName, EtcdRejoinName, EtcdRewoundName, EtcdStartingName,
		l.UnitsFile(), l.EventsFile() + "*", l.TrendsFile(), l.QuarantineFile(), l.BackupDirsFile(), l.BoundFile(),
	}
	patterns := append(oldData(), "etcd", "lb", "rehearsal", RecoverScratchName, CheckpointsName, ".http", ".backup-*", ".drill-*", ".hactl-*")
	for _, file := range files {
		name := filepath.Base(file)
		patterns = append(patterns, name, "."+name+".tmp-*") // an interrupted write leaves the second
	}
	return patterns
}

// EtcdDataEntries is StateEntries for a disk that is mounted at EtcdData.
func EtcdDataEntries() []string { return append(oldData(), "member", ".touch", ".hactl-*") }

// oldData matches the directories with data that replaces a member's, or was replaced.
func oldData() []string {
	return []string{"etcd.restoring", "etcd.restoring.dry-run", "etcd.before-restore-*", "etcd.replaced-*"}
}
