// Package devcluster controls a cluster of hactl dev for tests and benchmarks, and provides a client
// for it.
package devcluster

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/hactl/hactl/internal/base/inject"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/child"
)

// Cluster is a dev cluster.
type Cluster struct {
	Bin      string // directory that contains hactl, podmaster and kube/
	Dir      string // directory for the cluster's files
	Network  string // loopback /24 for the masters
	Endpoint string // the control-plane endpoint: a balancer in front of the masters
	DropIn   string // a file that is merged into its configuration; empty: none
	Masters  int    // how many; 0: the default of hactl dev
}

// New returns a cluster in dir that does not run yet. Its masters have the addresses from .1 of
// network, and its control-plane endpoint .100.
func New(bin, dir, network string) *Cluster {
	c := &Cluster{Bin: bin, Dir: dir, Network: network}
	c.Endpoint = c.Address(100) + ":6443"
	return c
}

// Address returns the nth address of the cluster's network.
func (c *Cluster) Address(n int) string { return strings.TrimSuffix(c.Network, "0") + strconv.Itoa(n) }

// Kubeconfig returns the path of the administrator's kubeconfig.
func (c *Cluster) Kubeconfig() string { return filepath.Join(c.Dir, "kubeconfig") }

// Command prepares a command of hactl for this cluster.
func (c *Cluster) Command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(c.Bin, "hactl"), args...)
	cmd.Env = append(os.Environ(), "HACTL_DEV_DIR="+c.Dir)
	if testing.Testing() { // the commands in bench/ measure what users get
		cmd.Env = append(cmd.Env, inject.Variable+"=pressure=0")
	}
	return cmd
}

// Hactl runs a command and returns its standard output.
func (c *Cluster) Hactl(ctx context.Context, args ...string) (string, error) {
	cmd := c.Command(ctx, args...)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("hactl %s: %w\n%s%s", strings.Join(args, " "), err, out.String(), errs.String())
	}
	return out.String(), nil
}

// Up starts the cluster, or those parts that have stopped, and returns how long that took.
func (c *Cluster) Up(ctx context.Context, flags ...string) (time.Duration, error) {
	began := time.Now()
	args := []string{"dev", "up", "--network", c.Network, "--front-door", c.Endpoint}
	if c.Masters != 0 {
		args = append(args, "--masters", strconv.Itoa(c.Masters))
	}
	if c.DropIn != "" {
		args = append(args, "--drop-in", c.DropIn)
	}
	_, err := c.Hactl(ctx, append(args, flags...)...)
	return time.Since(began), err
}

// Purge stops the cluster and removes its files, even if ctx has ended.
func (c *Cluster) Purge(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Minute)
	defer cancel()
	_, err := c.Hactl(ctx, "dev", "down", "--purge", "--yes")
	return err
}

// Manager returns the supervisor of one master.
func (c *Cluster) Manager(host string) units.Manager {
	return child.NewClient(layout.Layout{Root: filepath.Join(c.Dir, host)}.SupervisorSocket())
}

// Healthy waits until the cluster is healthy.
func (c *Cluster) Healthy(ctx context.Context) error {
	return WaitUntil(ctx, "a healthy cluster", func() error {
		_, err := c.Hactl(ctx, "dev", "status")
		return err
	})
}

// WaitUntil calls f repeatedly until it returns nil, for at most two minutes.
func WaitUntil(ctx context.Context, what string, f func() error) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for {
		err := f()
		if err == nil {
			return nil
		}
		if !sleep.For(ctx, 100*time.Millisecond) {
			return fmt.Errorf("waiting for %s: %w", what, err)
		}
	}
}

// Listening returns nil if something answers on this port of the endpoint's address.
func Listening(c *Cluster, port int) error {
	conn, err := net.DialTimeout("tcp", net.JoinHostPort(c.Address(100), strconv.Itoa(port)), time.Second)
	if err == nil {
		conn.Close()
	}
	return err
}

// Report returns the status of a cluster that is healthy.
func (c *Cluster) Report(ctx context.Context) (*status.Report, error) {
	r := &status.Report{}
	out, err := c.Hactl(ctx, "dev", "status", "-o", "json")
	if err != nil {
		return r, err
	}
	return r, json.Unmarshal([]byte(out), r)
}

// EtcdLeader returns the master whose member is the leader.
func (c *Cluster) EtcdLeader(ctx context.Context) (string, error) {
	r, err := c.Report(ctx)
	return r.Etcd.Leader, err
}

// Holder returns the master that runs a singleton.
func (c *Cluster) Holder(ctx context.Context, singleton string) (string, error) {
	r, err := c.Report(ctx)
	for _, s := range r.Singletons {
		if s.Name == singleton && s.Holder != "" {
			return s.Holder, nil
		}
	}
	return "", errors.Join(err, fmt.Errorf("nobody holds %s", singleton))
}

// Process is one of the cluster's processes.
type Process struct {
	Kind string
	PID  int
	RSS  float64 // MiB
	CPU  float64 // seconds of CPU time since its start
}

// Processes lists the cluster's processes, by what they run.
func (c *Cluster) Processes() ([]Process, error) {
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, err
	}
	var out []Process
	for _, p := range all {
		args, err := p.CmdLine()
		if err != nil || len(args) == 0 || !strings.Contains(strings.Join(args, " "), c.Dir) && !c.guards(p, args) {
			continue
		}
		st, err := p.Stat()
		if err != nil {
			continue
		}
		out = append(out, Process{Kind: c.kind(args), PID: p.PID, RSS: float64(st.ResidentMemory()) / (1 << 20), CPU: st.CPUTime()})
	}
	return out, nil
}

// Kinds of processes that are not named after their program.
const (
	Guard     = "podmaster's guard"
	FrontDoor = "hactl lb run, outside the masters"
)

func (c *Cluster) kind(args []string) string {
	kind := filepath.Base(args[0])
	switch {
	case len(args) == 2 && strings.HasPrefix(args[1], "__guard"):
		return Guard
	case kind == "hactl" && slices.Contains(args, filepath.Join(c.Dir, "front-door")) && args[1] == "lb":
		return FrontDoor
	case kind == "hactl" && len(args) > 2:
		kind, _, _ = strings.Cut(kind+" "+strings.Join(args[1:3], " "), " --")
	}
	return kind
}

// guards reports whether p is the guard of one of the cluster's podmasters. Its arguments do not
// contain the cluster's directory.
func (c *Cluster) guards(p procfs.Proc, args []string) bool {
	if len(args) != 2 || !strings.HasPrefix(args[1], "__guard") {
		return false
	}
	st, err := p.Stat()
	if err != nil {
		return false
	}
	parent, err := procfs.NewProc(st.PPID)
	if err != nil {
		return false
	}
	by, err := parent.CmdLine()
	return err == nil && strings.Contains(strings.Join(by, " "), c.Dir)
}

// Entries returns how many entries etcd's log has had so far.
func (c *Cluster) Entries(ctx context.Context) (uint64, error) {
	r, err := c.Report(ctx)
	most := uint64(0)
	for _, m := range r.Etcd.Members {
		most = max(most, m.Index)
	}
	return most, err
}

// Client is a client of the API, through the control-plane endpoint.
type Client struct {
	Server string
	TLS    *tls.Config
	http   *http.Client
	pods   int
}

// Client returns a client with the administrator's certificate, which uses the endpoint.
func (c *Cluster) Client() (*Client, error) {
	text, err := os.ReadFile(c.Kubeconfig())
	if err != nil {
		return nil, err
	}
	k, err := pki.ParseKubeconfig(text)
	if err != nil {
		return nil, err
	}
	t, err := k.TLS()
	if err != nil {
		return nil, err
	}
	return &Client{
		Server: k.Server, TLS: t,
		http: &http.Client{Transport: &http.Transport{TLSClientConfig: t, DisableKeepAlives: true}, Timeout: 20 * time.Second},
	}, nil
}

// Do sends a request with a JSON body, and decodes the answer into out, unless it is nil.
func (cl *Client) Do(ctx context.Context, method, path, body string, out any) error {
	req, err := http.NewRequestWithContext(ctx, method, cl.Server+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := cl.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode >= 300 {
		return fmt.Errorf("%s %s: %s: %.300s", method, path, resp.Status, b)
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(b, out)
}

// needNode creates a node with free resources, but without a kubelet, unless it exists.
func (cl *Client) needNode(ctx context.Context) error {
	if cl.Do(ctx, "GET", "/api/v1/nodes/bench", "", nil) == nil {
		return nil
	}
	if err := cl.Do(ctx, "POST", "/api/v1/nodes", `{"metadata":{"name":"bench"}}`, nil); err != nil {
		return err
	}
	return cl.Do(ctx, "PUT", "/api/v1/nodes/bench/status",
		`{"metadata":{"name":"bench"},"status":{"allocatable":{"cpu":"64","memory":"64Gi","pods":"10000"},"capacity":{"cpu":"64","memory":"64Gi","pods":"10000"}}}`, nil)
}

// BindPod creates a pod that can run on any node, and waits until it is bound.
func (cl *Client) BindPod(ctx context.Context) (time.Duration, error) {
	if cl.pods == 0 {
		if err := cl.needNode(ctx); err != nil {
			return 0, err
		}
	}
	began := time.Now()
	cl.pods++
	name := fmt.Sprintf("bench-%d-%d", os.Getpid(), time.Now().UnixNano())
	pod := fmt.Sprintf(`{"metadata":{"name":%q},"spec":{"automountServiceAccountToken":false,"tolerations":[{"operator":"Exists"}],"containers":[{"name":"c","image":"none"}]}}`, name)
	const pods = "/api/v1/namespaces/default/pods"
	if err := WaitUntil(ctx, "the pod "+name, func() error { return cl.Do(ctx, "POST", pods, pod, nil) }); err != nil {
		return 0, err
	}
	err := WaitUntil(ctx, name+" to be bound", func() error {
		var p struct{ Spec struct{ NodeName string } }
		if err := cl.Do(ctx, "GET", pods+"/"+name, "", &p); err != nil {
			return err
		}
		if p.Spec.NodeName == "" {
			return errors.New("not yet")
		}
		return nil
	})
	took := time.Since(began)
	return took, errors.Join(err, cl.Do(ctx, "DELETE", pods+"/"+name+"?gracePeriodSeconds=0", "", nil))
}
