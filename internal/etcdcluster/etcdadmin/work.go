package etcdadmin

// WorkGauges returns etcd's gauges for work that blocks every read, with a description of each.
// There is no other way to know about this work.
func WorkGauges() map[string]string {
	return map[string]string{
		"etcd_disk_defrag_inflight":                    "defragmenting its database",
		"etcd_server_snapshot_apply_in_progress_total": "taking over another member's database",
	}
}

// DetourMetric exists if a member can be defragmented without making its clients wait.
const DetourMetric = "hactl_etcd_detour"
