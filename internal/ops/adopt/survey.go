package adopt

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/frontdoor"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/adopt/plan"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/pki"
)

const (
	surveyTime = time.Minute
	trialDays  = 30 // for so long after the plan, no certificate that an undo puts back expires
)

// Plan examines this master of a kubeadm cluster, and the others through the API. It changes nothing.
func Plan(ctx context.Context, l layout.Layout) (plan.Plan, error) {
	f, err := survey(ctx, l)
	if err != nil {
		return plan.Plan{}, err
	}
	return judge(ctx, l, f), nil
}

// survey collects the facts.
func survey(ctx context.Context, l layout.Layout) (f plan.Facts, err error) {
	ctx, cancel := context.WithTimeout(ctx, surveyTime)
	defer cancel()
	if f.Manifests, err = readManifests(l); err != nil {
		return f, err
	}
	if _, own := manifestOf(f.Manifests, plan.APIServer); own.Component() == "" {
		return f, exitcode.Errorf(exitcode.Usage, "%s has no manifest of kube-apiserver", manifestDir(l)).
			WithHint("run it as root on a master that kubeadm runs")
	}
	if err := askCluster(ctx, l, &f); err != nil {
		return f, exitcode.Errorf(exitcode.Unreachable, "%w", err).WithHint("kubectl --kubeconfig %s get pods -n kube-system must work", l.Kubeconfig("admin"))
	}
	if host := plan.EndpointHost(f.Kubeadm); host != "" && net.ParseIP(host) == nil {
		if f.Resolved, err = net.DefaultResolver.LookupHost(ctx, host); err != nil {
			return f, fmt.Errorf("controlPlaneEndpoint: %w", err)
		}
	}
	return f, errors.Join(readNames(l, &f), readEndpointConfigs(l, &f))
}

func manifestDir(l layout.Layout) string { return filepath.Join(l.Kubernetes(), "manifests") }

// readManifests reads every file that the kubelet does.
func readManifests(l layout.Layout) (map[string]plan.Pod, error) {
	entries, err := os.ReadDir(manifestDir(l))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, pki.WithHint(err)
	}
	pods := map[string]plan.Pod{}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") || e.IsDir() {
			continue
		}
		file := filepath.Join(manifestDir(l), e.Name())
		var pod plan.Pod
		text, err := os.ReadFile(file)
		if err == nil {
			err = yaml.Unmarshal(text, &pod)
		}
		if err != nil {
			return nil, exitcode.Errorf(exitcode.Refused, "%s: %w", file, err).WithHint("repair it, or move it out of that directory")
		}
		pods[file] = pod
	}
	return pods, nil
}

func manifestOf(pods map[string]plan.Pod, component string) (file string, pod plan.Pod) {
	for file, pod := range pods {
		if pod.Component() == component {
			return file, pod
		}
	}
	return "", plan.Pod{}
}

// askCluster adds what the API and etcd know.
func askCluster(ctx context.Context, l layout.Layout, f *plan.Facts) error {
	api, err := kube.API(l.Kubeconfig("admin"))
	if err != nil {
		return err
	}
	defer api.Close()
	var settings corev1.ConfigMap
	if err := api.Get(ctx, apiclient.ConfigMaps.System(), "kubeadm-config", &settings); err != nil {
		return fmt.Errorf("read the ConfigMap kubeadm-config: %w", err)
	}
	f.Kubeadm = settings.Data["ClusterConfiguration"]
	if f.Mirrors, err = apiclient.List[plan.Pod](ctx, api, apiclient.Pods.System(), url.Values{"labelSelector": {"tier=control-plane"}}); err != nil {
		return fmt.Errorf("list the control plane's pods: %w", err)
	}
	_, own := manifestOf(f.Manifests, plan.Etcd)
	if own.Component() == "" {
		return nil // the plan refuses
	}
	conf, err := master.EtcdTLS(l)
	if err != nil {
		return err
	}
	f.Members, err = etcdadmin.New(etcdadmin.Config{Endpoints: strings.Split(own.Flag("advertise-client-urls"), ","), TLS: conf}).Members(ctx)
	return err
}

// readNames adds the names and addresses by which this master's API server is used.
func readNames(l layout.Layout, f *plan.Facts) error {
	file := filepath.Join(l.PKI(), "apiserver.crt")
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return fmt.Errorf("%s: %w", file, pki.NoPEM("certificate", text))
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	f.Names = cert.DNSNames
	for _, ip := range cert.IPAddresses {
		f.Names = append(f.Names, ip.String())
	}
	return nil
}

// readEndpointConfigs adds the files of HAProxy and keepalived.
func readEndpointConfigs(l layout.Layout, f *plan.Facts) error {
	f.Doors = map[string]*frontdoor.Door{}
	for _, file := range []string{"/etc/haproxy/haproxy.cfg", "/etc/keepalived/keepalived.conf"} {
		text, err := os.ReadFile(l.Under(file))
		if err == nil {
			f.Doors[file], err = frontdoor.ReadAll(text)
		}
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, frontdoor.ErrUnknown) {
			delete(f.Doors, file)
		} else if err != nil {
			return exitcode.Errorf(exitcode.Refused, "%s: %w", file, err)
		}
	}
	return nil
}

// judge makes the plan, and adds what this machine lacks for it.
func judge(ctx context.Context, l layout.Layout, f plan.Facts) plan.Plan {
	p := plan.Make(f)
	c := p.Cluster
	if c == nil {
		return p
	}
	for _, name := range pki.SharedFiles() {
		if file := filepath.Join(l.PKI(), name); name != pki.GossipKeyFile && !exists(file) {
			p.Refuse("copy it from another master; an external CA is not supported", "%s is missing", file)
		}
	}
	needed := []string{
		kube.EncryptionFile(l), l.AdoptionDropIn(), filepath.Join(l.PKI(), pki.GossipKeyFile),
		etcddata.IntentFile(l.State()), filepath.Join(l.EtcdData(), "member"),
	}
	for _, file := range needed {
		if exists(file) {
			p.Refuse("move it elsewhere, and change the flags that name it", "%s exists, and hactl needs that path", file)
		}
	}
	var b before
	if err := b.capture(l, f.Manifests); err != nil {
		p.Refuse("repair that file", "%v", err)
	}
	if files := b.expiring(time.Now().AddDate(0, 0, trialDays)); len(files) > 0 {
		p.Refuse("kubeadm certs renew all, on every master", "an undo needs certificates that expire within %d days: %s", trialDays, strings.Join(files, ", "))
	}
	bin, _ := preflight.KubeBin(l, c, false)
	if have := binaries.Look(ctx, bin.Source(ctx, c.Kubernetes.Version)).Version(); have != c.Kubernetes.Version {
		p.Refuse("hactl kube get "+c.Kubernetes.Version, "%s lacks the binaries of Kubernetes %s", bin.Dir, c.Kubernetes.Version)
	}
	_, etcd := manifestOf(f.Manifests, plan.Etcd)
	placeData(&p, l, l.Under(etcd.Flag("data-dir")))
	checkClients(ctx, l, &p)
	self, _ := c.MasterByName(p.Master)
	theirs := []int{c.FrontDoor.Port, config.EtcdClientPort, config.EtcdPeerPort, config.EtcdMetricsPort, config.ControllerManagerPort, config.SchedulerPort}
	for _, port := range c.Ports(self) {
		if !slices.Contains(theirs, port.Port) && listens(ctx, port.String()) {
			p.Refuse("ss -ltnp 'sport = "+strconv.Itoa(port.Port)+"' shows by whom", "%s is in use, and is needed for %s", port, port.User)
		}
	}
	return p
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// listens reports whether something may listen at one of this machine's addresses: only a refusal says no.
func listens(ctx context.Context, address string) bool {
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", address)
	if err == nil {
		_ = conn.Close()
	}
	return !errors.Is(err, syscall.ECONNREFUSED)
}
