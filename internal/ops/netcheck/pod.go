package netcheck

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/ondisk"
)

const (
	podName = "hactl-netcheck"
	markVar = "HACTL_NETCHECK"
)

// staticPod is the pod from which traffic is sent. Its process is found by a random mark in its
// environment, which works the same with every container runtime.
type staticPod struct{ file, mark string }

// startPod gives the kubelet the pod's manifest. It replaces one that an interrupted run has left.
func startPod(dir, image string) (*staticPod, error) {
	p := &staticPod{file: filepath.Join(dir, podName+".json"), mark: rand.Text()}
	text, err := json.Marshal(corev1.Pod{
		APIVersion: "v1", Kind: "Pod",
		Name: podName, Namespace: metav1.NamespaceSystem, Labels: map[string]string{"k8s-app": podName},
		Spec: corev1.PodSpec{
			Containers:                    []corev1.Container{{Name: "pause", Image: image, Env: []corev1.EnvVar{{Name: markVar, Value: p.mark}}}},
			Tolerations:                   []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
			TerminationGracePeriodSeconds: new(int64(1)),
		},
	})
	if err == nil {
		err = atomicfile.Write(p.file, text, 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("start the test pod: %w", err)
	}
	return p, nil
}

// remove makes the kubelet stop the pod, and delete its mirror in the API.
func (p *staticPod) remove() error {
	if err := ondisk.Remove(p.file); err != nil {
		return fmt.Errorf("remove the test pod: %w", err)
	}
	return nil
}

// enter returns nil if the pod does not run yet.
func (p *staticPod) enter() (prober, error) {
	processes, err := filepath.Glob("/proc/[0-9]*")
	if err != nil {
		return nil, err
	}
	for _, dir := range processes {
		if env, err := os.ReadFile(dir + "/environ"); err != nil || !bytes.Contains(env, []byte(markVar+"="+p.mark)) {
			continue
		}
		text, err := os.ReadFile(dir + "/root/etc/resolv.conf")
		if err != nil {
			return nil, fmt.Errorf("the test pod's name servers: %w", err)
		}
		server, domain, err := parseResolvConf(string(text))
		return &sockets{dial: dialIn(dir + "/ns/net"), server: server, domain: domain}, err
	}
	return nil, nil
}

// parseResolvConf returns the first name server of a pod in kube-system, and svc.CLUSTER-DOMAIN.
func parseResolvConf(text string) (server netip.Addr, domain string, err error) {
	for line := range strings.Lines(text) {
		switch f := strings.Fields(line); {
		case len(f) < 2:
		case f[0] == "nameserver" && !server.IsValid():
			server, _ = netip.ParseAddr(f[1]) // the next one may be valid
		case f[0] == "search" && strings.HasPrefix(f[1], "kube-system.svc."):
			domain = strings.TrimSuffix(strings.TrimPrefix(f[1], "kube-system."), ".")
		}
	}
	if !server.IsValid() || domain == "" {
		return server, "", errors.New("the kubelet does not give pods the cluster's DNS: its clusterDNS or clusterDomain is not set")
	}
	return server, domain, nil
}
