package status

import (
	"fmt"

	"github.com/hactl/hactl/internal/base/plain"
)

// Workloads are those that wait for a lost node or a missing volume.
type Workloads struct {
	Waiting    []Workload
	Incomplete string     // why there may be more
	Cloud      []Workload // what nodes lack of the cloud controller
}

// Workload is one of them, in the words of its reason.
type Workload struct{ Name, Text, Hint string }

// workloads only warns: the verdict is about the control plane.
func (j *judge) workloads() {
	for _, w := range j.r.Workloads.Cloud {
		j.add(Warning, CodeCloudController, "nodes:"+w.Name, w.Hint, "%s", w.Text)
	}
	for _, w := range j.r.Workloads.Waiting {
		j.add(Warning, CodeWorkloadWaits, "workload:"+w.Name, w.Hint, "%s", w.Text)
	}
	if why := j.r.Workloads.Incomplete; why != "" {
		j.add(Warning, CodeWorkloadWaits, "workloads", "kubectl get pods --all-namespaces -o wide",
			"not all workloads were checked for lost nodes and volumes: %s", why)
	}
}

// reservation follows the word "healthy".
func (w Workloads) reservation() string {
	if len(w.Cloud) > 0 {
		return ", but " + plain.Text(w.Cloud[0].Text)
	}
	switch len(w.Waiting) {
	case 0:
		return ""
	case 1:
		return ", but a workload waits for a node or a volume"
	}
	return fmt.Sprintf(", but %d workloads wait for nodes or volumes", len(w.Waiting))
}
