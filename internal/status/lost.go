package status

import "fmt"

// Lost lists the machines on which nothing answers: masters and spares of the configuration, and
// others that etcd still counts as members. r has been judged.
func (r *Report) Lost() (names []string) {
	for _, reason := range r.Reasons {
		if reason.Code == CodeMasterUnreachable || reason.Code == CodeSpareMissing {
			names = append(names, reason.Object)
		}
	}
	for _, e := range r.Etcd.Members {
		if e.Name != "" && !r.isMaster(e.Name) && !e.Reachable {
			names = append(names, e.Name)
		}
	}
	return names
}

// RemovalHint says how the cluster continues without a machine that is permanently lost.
func (r *Report) RemovalHint(name string) string {
	switch {
	case !r.isMember(name):
		return fmt.Sprintf("if %s is permanently lost: remove it from cluster.yaml on the others", name)
	case !r.isMaster(name):
		return fmt.Sprintf("if %[1]s is permanently lost: hactl etcd member remove %[1]s", name)
	default:
		return fmt.Sprintf("if %[1]s is permanently lost: hactl etcd member remove %[1]s, then remove it from cluster.yaml on the others", name)
	}
}
