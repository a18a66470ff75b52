package testrestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/binaries"
)

const loopback = "127.0.0.1"

// Files in the API server's working directory.
const (
	etcdSocket = "etcd.sock"
	egressFile = "egress.yaml"
	logFile    = "kube-apiserver.log"
	// processName is a link to kube-apiserver. Under its own name, preflight would take it for another
	// installation.
	processName = "test-apiserver"
)

// noEgress sends all connections to webhooks, aggregated APIs and nodes to a socket that does not exist.
const noEgress = `apiVersion: apiserver.k8s.io/v1beta1
kind: EgressSelectorConfiguration
egressSelections:
- {name: cluster, connection: {proxyProtocol: HTTPConnect, transport: {uds: {udsName: /dev/null/test-restore}}}}
- {name: controlplane, connection: {proxyProtocol: HTTPConnect, transport: {uds: {udsName: /dev/null/test-restore}}}}
`

// hostFlags matches the flags that tie an API server to a master and its clients. The test has its own.
var hostFlags = regexp.MustCompile(`^(advertise-address|bind-address|secure-port|endpoint-reconciler-type|external-hostname|peer-.*|` +
	`etcd-(servers.*|cafile|certfile|keyfile)|tls-(cert-file|private-key-file)|client-ca-file|cert-dir|debug-socket-path|log-.*|audit-webhook-.*|` +
	`watch-cache-sizes|goaway-chance)$`)

// dynamicAdmission are the admission plugins that objects in the data configure. They would reject the API
// server's own writes, as their webhooks cannot be reached.
var dynamicAdmission = []string{"MutatingAdmissionWebhook", "ValidatingAdmissionWebhook", "MutatingAdmissionPolicy", "ValidatingAdmissionPolicy"}

// commandLine returns the flags of the cluster's API servers, adapted to the test.
func commandLine(l layout.Layout, cluster *config.Cluster, port int) ([]string, error) {
	c := *cluster
	args := maps.Clone(c.APIServer.ExtraArgs)
	maps.DeleteFunc(args, func(flag, _ string) bool { return hostFlags.MatchString(flag) })
	without := func(flag string) []string {
		return slices.DeleteFunc(strings.Split(args[flag], ","), func(name string) bool { return name == "" || slices.Contains(dynamicAdmission, name) })
	}
	if _, theirs := args["enable-admission-plugins"]; theirs {
		args["enable-admission-plugins"] = strings.Join(without("enable-admission-plugins"), ",")
	}
	maps.Copy(args, map[string]string{
		"secure-port":  strconv.Itoa(port),
		"etcd-servers": "unix://" + etcdSocket, "etcd-cafile": "", "etcd-certfile": "", "etcd-keyfile": "",
		"etcd-healthcheck-timeout": "10s", "etcd-readycheck-timeout": "10s", // the member may be throttled
		"egress-selector-config-file": egressFile,
		"disable-admission-plugins":   strings.Join(append(without("disable-admission-plugins"), dynamicAdmission...), ","),
		"audit-log-path":              "",
		"watch-cache":                 "false", // so that every list is read from the data, and with less memory
	})
	c.APIServer.ExtraArgs = args
	argv, err := kube.APIServer(l, &c, testMaster)
	if err != nil {
		return nil, err
	}
	return argv[1:], nil
}

// errExited is the cause with which the questions to an API server are cancelled when it exits.
var errExited = errors.New("kube-apiserver exited")

// serve runs an API server on member's data, with the files below l, until it has answered all questions.
func (t *Test) serve(ctx context.Context, member *etcdrestore.TestMember, l layout.Layout, c *config.Cluster) error {
	dir := filepath.Dir(l.Root)
	stop, err := listen(member, dir)
	if err != nil {
		return fmt.Errorf("serve the restored data: %w", err)
	}
	defer stop()
	port, err := kube.FreePort()
	if err != nil {
		return err
	}
	args, err := commandLine(l, c, port)
	if err != nil {
		return err
	}
	api, err := newClient(l, net.JoinHostPort(loopback, strconv.Itoa(port)))
	if err != nil {
		return err
	}
	defer api.http.CloseIdleConnections()
	running, cancel := context.WithCancelCause(ctx)
	ended := make(chan error, 1)
	go func() { ended <- t.run(running, dir, args); cancel(errExited) }()
	t.Result, err = api.examine(running, t.Result, t.cfg.Gentle)
	exited := errors.Is(context.Cause(running), errExited)
	cancel(nil)
	switch end := <-ended; {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("test the data with kube-apiserver: %w", context.Cause(ctx))
	case exited:
		log, _ := os.ReadFile(filepath.Join(dir, logFile))
		err = fmt.Errorf("it exits (%w): %.1000s", end, kube.LastWords(string(log)))
	}
	return exitcode.Errorf(exitcode.Refused, "kube-apiserver does not serve the restored data: %s", stripRoot(l, err.Error())).
		WithHint("correct what it names, in cluster.yaml or in the file, or use another backup")
}

// listen serves member at a socket in dir, whose path may be longer than a socket's address.
func listen(member *etcdrestore.TestMember, dir string) (stop func(), err error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	ln, err := net.Listen("unix", fmt.Sprintf("/proc/self/fd/%d/%s", d.Fd(), etcdSocket))
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	stopServing := member.Serve(ln)
	return func() { stopServing(); _ = d.Close() }, nil
}

// run runs kube-apiserver in dir until it exits or ctx ends. It is killed with this process, too.
func (t *Test) run(ctx context.Context, dir string, args []string) error {
	if err := os.WriteFile(filepath.Join(dir, egressFile), []byte(noEgress), 0o600); err != nil {
		return err
	}
	log, err := os.Create(filepath.Join(dir, logFile))
	if err != nil {
		return err
	}
	defer log.Close()
	program := filepath.Join(dir, processName)
	target, err := filepath.Abs(t.cfg.APIServer)
	if err == nil {
		err = os.Symlink(target, program)
	}
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, log, log
	cmd.Env = []string{"GOTRACEBACK=none"} // no NOTIFY_SOCKET and no proxy of the caller
	if t.cfg.Gentle {
		cmd.Env = append(cmd.Env, "GOMAXPROCS=1")
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	linux.SetDeathSignal(cmd.SysProcAttr, syscall.SIGKILL)
	runtime.LockOSThread() // the signal comes when the thread ends
	defer runtime.UnlockOSThread()
	return cmp.Or(cmd.Run(), errExited)
}

// stripRoot returns a message with the paths below l as they would be on a master.
func stripRoot(l layout.Layout, message string) string {
	return strings.ReplaceAll(message, l.Root, "")
}

// FindAPIServer returns the kube-apiserver that the master l would run with c, or else the one in
// the directory fallback; empty: there is none.
func FindAPIServer(ctx context.Context, c *config.Cluster, l layout.Layout, fallback string) string {
	bin := binaries.Bin{Dir: c.Kubernetes.BinDir, Packaged: l.Under(binaries.Packaged)}
	for _, dir := range []string{bin.Source(ctx, c.Kubernetes.Version), fallback} {
		path := filepath.Join(dir, "kube-apiserver")
		if _, err := os.Stat(path); err == nil && dir != "" {
			return path
		}
	}
	return ""
}
