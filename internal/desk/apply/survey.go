package apply

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/ops/facts"
	"github.com/hactl/hactl/internal/ops/worker"
)

// survey asks a machine what it is, and changes nothing. copies describes its NamedFiles.
// They are not among the Facts, which are shown: a checksum lets one guess a password.
func (m machine) survey(ctx context.Context, c *config.Cluster) (f plan.Facts, copies checksums, err error) {
	out, err := m.call(ctx, nil, "survey", c.Kubernetes.BinDir)
	if err != nil {
		return f, nil, err
	}
	copies = checksums{}
	for line := range strings.Lines(string(out)) {
		if words := strings.Fields(line); len(words) == 3 && words[0] == "copy" {
			copies[copyOf(path.Clean("/"+words[2]))] = words[1]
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
	own, err := ownFacts(said)
	if err != nil {
		return f, err
	}
	has := func(key string) bool { return said[key] != "" }
	f = plan.Facts{
		BootID: said["boot"], Arch: plan.Arch(said["arch"]), Format: said["format"], Systemd: has("systemd"), Installed: map[string]string{},
		Hactl: has("hactl"), Kubelet: has("kubelet"), OldKubelet: has("old-kubelet"),
		Imported: strings.Fields(said["imported"]), CA: decode(said["ca"]), Kubeadm: said["kubeadm"],

		Role: plan.Role(own.Role), Cluster: own.Cluster, Name: own.Name, Left: own.Left, Unfinished: own.Unfinished, Adopting: own.Adopting,
		Running: own.Running, Current: own.Current, Config: own.ParseConfig(), DropIns: own.DropIns, Emulated: own.Emulated,
		Tuning: own.Tuning, CannotTune: !own.Tunes,
	}
	f.Uncertified = has("node-certificate") && !lasts(decode(said["node-certificate"]))
	version := func(key string) string { return strings.TrimPrefix(said[key], "Kubernetes ") }
	f.Kubelets = plan.Kubelets{Own: version("own-kubelet"), Downloaded: version("downloaded-kubelet"), Packaged: version("packaged-kubelet"), OldHactl: has("old-hactl")}
	if words := strings.Fields(said["containerd"]); len(words) > 2 && !own.OtherRuntime { // its name, its module, its version
		f.Runtime = "containerd://" + words[2]
	}
	kibibytes, _ := strconv.ParseInt(said["free"], 10, 64) // an unparsable value counts as no free space
	f.Free, f.Room = kibibytes<<10, own.Room
	for _, name := range []string{plan.Hactl, plan.Kube, plan.Node} {
		if v := said["package-"+name]; v != "" {
			f.Installed[name] = plan.Version(v)
		}
	}
	if v := path.Base(said["kubernetes"]); config.Supported(v) {
		f.Kubernetes = v
		f.Emulated = cmp.Or(f.Emulated, config.Kubernetes{Version: v, Emulation: config.Emulating(own.Emulation)}.Emulated())
	}
	return f, nil
}

// ownFacts returns what the machine's hactl has reported, or else what follows from the script's evidence.
func ownFacts(said map[string]string) (f facts.Facts, err error) {
	if said["facts"] == "" {
		f = facts.Of(evidence(said))
	} else if err := json.Unmarshal([]byte(said["facts"]), &f); err != nil {
		return f, exitcode.Errorf(exitcode.Failed, "read what hactl facts says: %w", err)
	}
	if f.Damaged != "" {
		return f, exitcode.Errorf(exitcode.Refused, "%s", f.Damaged).WithHint("hactl status there")
	}
	return f, nil
}

// evidence reads what survey.sh has found on a machine whose hactl is missing, or too old to report its facts.
func evidence(said map[string]string) facts.Evidence {
	has := func(key string) bool { return said[key] != "" }
	e := facts.Evidence{
		Records: map[string][]byte{}, Adopting: has("adopting"), Changed: has("changed"),
		Config: decode(said["config"]), DropIns: has("drop-ins"), Running: has("running"), Healthy: has("healthy"),
	}
	for _, name := range facts.Records {
		if has(name) {
			e.Records[name] = decode(said[name])
		}
	}
	var s worker.Status
	if json.Unmarshal(decode(said["balancer-is-ready"]), &s) == nil {
		e.BalancerReady, e.Reasons = true, s.Reasons
	}
	return e
}

// lasts reports whether text begins with a certificate that has not expired.
func lasts(text []byte) bool {
	block, _ := pem.Decode(text)
	if block == nil {
		return false
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	return err == nil && time.Now().Before(cert.NotAfter)
}

func decode(text string) []byte {
	data, _ := base64.StdEncoding.DecodeString(text) // what is not base64 is no valid file either
	return data
}
