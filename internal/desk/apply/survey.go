package apply

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"encoding/base64"
	"encoding/json"
	"path"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/ops/bootstrap"
	"github.com/hactl/hactl/internal/ops/worker"
	"github.com/hactl/hactl/internal/status"
)

// script has the shell functions that run on the machines, which may have no hactl yet.
//
//go:embed machine.sh
var script string

// survey asks a machine what it is, and changes nothing. copies has the checksum and the name of each of its
// NamedFiles. They are not among the Facts, which are shown: a checksum lets one guess a password.
func (m machine) survey(ctx context.Context, c *config.Cluster) (f plan.Facts, copies []string, err error) {
	out, err := m.call(ctx, nil, "survey", c.Kubernetes.BinDir)
	if err != nil {
		return f, nil, err
	}
	for line := range strings.Lines(string(out)) {
		if file, ok := strings.CutPrefix(line, "copy "); ok {
			copies = append(copies, strings.Fields(file)...)
		}
	}
	f, err = parseSurvey(out)
	return f, copies, err
}

// parseSurvey reads lines of KEY VALUE.
func parseSurvey(out []byte) (f plan.Facts, err error) {
	said := map[string]string{}
	for line := range bytes.Lines(out) {
		key, value, _ := strings.Cut(strings.TrimSpace(string(line)), " ")
		said[key] = cmp.Or(value, "-")
	}
	if said["end"] == "" {
		return f, exitcode.Errorf(exitcode.Failed, "its description of itself is incomplete")
	}
	has := func(key string) bool { return said[key] != "" }
	f = plan.Facts{
		BootID: said["boot"], Arch: plan.Arch(said["arch"]), Format: said["format"], Systemd: has("systemd"), Installed: map[string]string{},
		Hactl: has("hactl"), Kubelet: has("kubelet"), OldKubelet: has("old-kubelet"), Running: has("running"), DropIns: has("drop-ins"),
		Imported: strings.Fields(said["imported"]), CA: decode(said["ca"]), Kubeadm: said["kubeadm"], Adopting: has("adopting"),
	}
	version := func(key string) string { return strings.TrimPrefix(said[key], "Kubernetes ") }
	f.Kubelets = plan.Kubelets{Own: version("own-kubelet"), Downloaded: version("downloaded-kubelet"), Packaged: version("packaged-kubelet"), OldHactl: has("old-hactl")}
	if words := strings.Fields(said["containerd"]); len(words) > 2 { // its name, its module, its version
		f.Runtime = "containerd://" + words[2]
	}
	kibibytes, _ := strconv.ParseInt(said["free"], 10, 64) // unknown is full
	f.Free = kibibytes << 10
	for _, name := range []string{plan.Hactl, plan.Kube, plan.Node} {
		if v := said["package-"+name]; v != "" {
			f.Installed[name] = plan.Version(v)
		}
	}
	if v := path.Base(said["kubernetes"]); config.Supported(v) {
		f.Kubernetes = v
	}
	if text := decode(said["config"]); len(text) > 0 {
		f.Config, _ = config.Parse("cluster.yaml", text) // one that cannot be read is replaced
	}
	return f, addRecords(&f, said)
}

// addRecords adds what hactl's commands have recorded on the machine.
func addRecords(f *plan.Facts, said map[string]string) error {
	var (
		intent  etcddata.Intent
		journal bootstrap.Record
		node    worker.Record
		kube    struct{ Emulation config.Emulation }
	)
	for name, record := range map[string]any{
		layout.EtcdIntentName: &intent, layout.BootstrapJournalName: &journal, layout.WorkerJournalName: &node, layout.KubernetesName: &kube,
	} {
		if said[name] == "" {
			continue
		}
		if err := json.Unmarshal(decode(said[name]), record); err != nil {
			return exitcode.Errorf(exitcode.Refused, "%s is damaged: %w", path.Join(layout.Layout{}.State(), name), err).WithHint("hactl status there")
		}
	}
	if node.Socket != "" && !strings.Contains(node.Socket, "containerd") {
		f.Runtime = ""
	}
	f.Emulated = kube.Emulation.Version()
	refusedLeave := journal.Command == bootstrap.CommandLeave && (journal.GivenUp != "" || journal.InterruptedAt() == bootstrap.StepCheck)
	if journal.InterruptedAt() != "" && !refusedLeave {
		f.Unfinished = journal.Command
	}
	current := f.Running && said["changed"] == "" && len(journal.Restart) == 0
	switch {
	case intent.Member != "":
		f.Role, f.Cluster, f.Name, f.Left, f.Current = plan.Master, intent.Cluster, intent.Member, intent.State == etcddata.Removed, current
	case journal.Spare != nil && f.Config != nil:
		f.Role, f.Cluster, f.Name, f.Current = plan.Spare, f.Config.Name, journal.Master, current
	case node.Node != "":
		f.Role, f.Cluster, f.Name, f.Left = plan.Worker, node.Cluster, node.Node, node.Left
		works := said["healthy"] != "" || onlySlow(decode(said["balancer-is-ready"]))
		f.Current, f.Config = works && said["changed"] == "" && !node.Pending, nil
	}
	return nil
}

// onlySlow reports whether the only fault in the status of a worker, whose balancer has a ready API server, is
// that this has not answered in time. Joining again would not help, and add to its load.
func onlySlow(report []byte) bool {
	var s worker.Status
	if json.Unmarshal(report, &s) != nil || len(s.Reasons) != 1 {
		return false
	}
	return s.Reasons[0].Code == status.CodeFrontDoor && strings.Contains(s.Reasons[0].Text, context.DeadlineExceeded.Error())
}

func decode(text string) []byte {
	data, _ := base64.StdEncoding.DecodeString(text) // what is not base64 is no valid file either
	return data
}
