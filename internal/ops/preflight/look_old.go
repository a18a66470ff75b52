package preflight

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/pki"
)

// controlPlane are the names of programs that only run on masters, including distributions that
// pack everything into one program.
var controlPlane = []string{
	"etcd", "kube-apiserver", config.KubeScheduler, config.KubeControllerManager,
	"k3s", "k3s-server", "kubelite", "k0s", "rke2",
}

// staticPods are kubeadm's manifests for a control plane.
var staticPods = []string{"etcd", "kube-apiserver", config.KubeScheduler, config.KubeControllerManager}

// foreignEtcd is where kubeadm, Debian and etcd's own guides store etcd's data.
const foreignEtcd = "/var/lib/etcd"

func lookOld(l layout.Layout) Old {
	var o Old
	for _, name := range staticPods {
		path := filepath.Join(l.Kubernetes(), "manifests", name+".yaml")
		if ondisk.Exists(path) {
			o.Manifests = append(o.Manifests, path)
		}
	}
	for _, pid := range pids() {
		p := readProcess(pid)
		if slices.Contains(controlPlane, p.Name) && !ownUnit(p.Unit) && parentOf(pid) != os.Getpid() { // not one that we asked for its version
			o.Processes = append(o.Processes, p)
		}
	}
	if ondisk.Exists(filepath.Join(l.Under(foreignEtcd), "member")) {
		o.EtcdData = l.Under(foreignEtcd)
	}
	o.lookCA(filepath.Join(l.PKI(), "ca.crt"))
	o.IntentFile = etcddata.IntentFile(l.State())
	switch in, err := etcddata.ReadIntent(l.State()); {
	case err == nil:
		o.Intent = &in
	case !errors.Is(err, fs.ErrNotExist):
		o.IntentErr = err
	}
	return o
}

// lookCA determines to which cluster the CA on this machine belongs.
func (o *Old) lookCA(file string) {
	text, err := os.ReadFile(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return
	case err != nil:
		o.CAErr = err
		return
	}
	block, _ := pem.Decode(text)
	if block == nil {
		o.CAErr = fmt.Errorf("%s: %w", file, pki.NoPEM("certificate", text))
		return
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		o.CAErr = fmt.Errorf("%s: %w", file, err)
		return
	}
	o.CAFile, o.CAName, o.CAOrg = file, cert.Subject.CommonName, strings.Join(cert.Subject.Organization, ", ")
}

// lookOpenFiles returns how many files a unit can open, which depends on PID 1's limits.
func lookOpenFiles() (uint64, error) {
	status, err := os.ReadFile("/proc/1/status")
	if err != nil {
		return 0, err
	}
	if hasCapability(status, linux.CAP_SYS_RESOURCE) {
		text, err := os.ReadFile("/proc/sys/fs/nr_open")
		if err != nil {
			return 0, err
		}
		return strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	}
	text, err := os.ReadFile("/proc/1/limits")
	if err != nil {
		return 0, err
	}
	return hardOpenFiles(text)
}

// hasCapability reads CapEff in /proc/PID/status.
func hasCapability(status []byte, capability int) bool {
	set, err := strconv.ParseUint(procValue(status, "CapEff:"), 16, 64)
	return err == nil && set&(1<<capability) != 0
}

// hardOpenFiles reads "Max open files  SOFT  HARD  files" in /proc/PID/limits.
func hardOpenFiles(limits []byte) (uint64, error) {
	switch f := strings.Fields(procValue(limits, "Max open files")); {
	case len(f) < 2:
		return 0, errors.New("/proc/1/limits does not contain the limit of open files")
	case f[1] == "unlimited":
		return math.MaxUint64, nil
	default:
		return strconv.ParseUint(f[1], 10, 64)
	}
}
