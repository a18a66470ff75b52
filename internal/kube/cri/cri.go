// Package cri talks to a machine's container runtime through CRI, the interface that kubelets use. It
// tells a new worker how to configure its kubelet, and removes the pods of one that leaves.
package cri

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	runtime "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// Sockets returns the default sockets of containerd, CRI-O and Docker's cri-dockerd.
func Sockets() []string {
	return []string{"/run/containerd/containerd.sock", "/run/crio/crio.sock", "/run/cri-dockerd.sock"}
}

// The cgroup drivers. The kubelet and its runtime must use the same one.
const (
	Systemd  = "systemd"
	Cgroupfs = "cgroupfs"
)

// Runtime is a container runtime, as it describes itself.
type Runtime struct {
	Socket       string // path
	Name         string // containerd, cri-o, …
	Version      string
	CgroupDriver string // Systemd or Cgroupfs; empty: unknown
}

// SystemdSetting returns the line in the runtime's configuration that selects the driver Systemd.
func (r Runtime) SystemdSetting() string {
	if r.Name == "cri-o" {
		return `cgroup_manager = "systemd"`
	}
	return "SystemdCgroup = true"
}

// Find returns the only one of the candidates that exists on this machine. If there is none, or more
// than one, it returns an error that says how to choose.
func Find(candidates []string) (string, error) {
	found := slices.DeleteFunc(slices.Clone(candidates), func(path string) bool {
		fi, err := os.Stat(path)
		return err != nil || fi.Mode()&fs.ModeSocket == 0
	})
	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return "", exitcode.Errorf(exitcode.Unhealthy, "no container runtime listens at %s", strings.Join(candidates, ", ")).
			WithHint("install and start containerd or CRI-O; one that listens elsewhere: --runtime-socket PATH")
	}
	return "", exitcode.Errorf(exitcode.Usage, "there are several container runtimes: %s", strings.Join(found, ", ")).
		WithHint("--runtime-socket %s", found[0])
}

// timeout limits each call. A runtime that is just starting needs some seconds.
const timeout = 10 * time.Second

// stopTimeout limits the removal of one pod, for which the runtime starts runc and the network plugins
// several times. The kubelet gives it as long.
const stopTimeout = 2 * time.Minute

// ErrStarting is returned, wrapped, while containerd still loads its containers, as it does after it has
// told systemd that it is ready.
var ErrStarting = errors.New("it is still starting")

// Ask returns what the runtime at socket says about itself.
func Ask(ctx context.Context, socket string) (Runtime, error) {
	r := Runtime{Socket: socket}
	err := connect(ctx, socket, timeout, func(ctx context.Context, c runtime.RuntimeServiceClient) error {
		v, err := c.Version(ctx, &runtime.VersionRequest{})
		if err != nil {
			return err
		}
		r.Name, r.Version = v.GetRuntimeName(), v.GetRuntimeVersion()
		s, err := c.Status(ctx, &runtime.StatusRequest{Verbose: true})
		if err != nil {
			return err
		}
		config, err := c.RuntimeConfig(ctx, &runtime.RuntimeConfigRequest{})
		switch {
		case status.Code(err) == codes.Unimplemented: // containerd before 2.0
			r.CgroupDriver = driverInConfig(s.GetInfo()["config"])
		case err != nil:
			return err
		case config.GetLinux() != nil:
			r.CgroupDriver = Systemd
			if config.GetLinux().GetCgroupDriver() == runtime.CgroupDriver_CGROUPFS {
				r.CgroupDriver = Cgroupfs
			}
		}
		return nil
	})
	return r, err
}

// Ping returns nil if the runtime at socket answers.
func Ping(ctx context.Context, socket string) error {
	return connect(ctx, socket, timeout, func(ctx context.Context, c runtime.RuntimeServiceClient) error {
		_, err := c.Version(ctx, &runtime.VersionRequest{})
		return err
	})
}

// connect calls f with a connection to the runtime, for at most limit.
func connect(ctx context.Context, socket string, limit time.Duration, f func(context.Context, runtime.RuntimeServiceClient) error) error {
	conn, err := grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return fmt.Errorf("container runtime at %s: %w", socket, err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err = f(ctx, runtime.NewRuntimeServiceClient(conn))
	if status.Code(err) == codes.Unimplemented {
		return exitcode.Errorf(exitcode.Unhealthy, "the container runtime at %s does not serve kubelets: %w", socket, err).
			WithHint(`install containerd 1.6 or newer; if it is, take "cri" out of disabled_plugins in /etc/containerd/config.toml, and systemctl restart containerd`)
	}
	if strings.Contains(status.Convert(err).Message(), "server is not initialized yet") {
		err = ErrStarting
	}
	if err != nil {
		return fmt.Errorf("container runtime at %s: %w", socket, err)
	}
	return nil
}

// driverInConfig returns the cgroup driver in containerd's configuration.
func driverInConfig(config string) string {
	var c struct {
		Containerd struct {
			DefaultRuntimeName string `json:"defaultRuntimeName"`
			Runtimes           map[string]struct {
				Options map[string]any `json:"options"`
			} `json:"runtimes"`
		} `json:"containerd"`
	}
	if json.Unmarshal([]byte(config), &c) != nil {
		return ""
	}
	options, known := c.Containerd.Runtimes[c.Containerd.DefaultRuntimeName]
	switch {
	case !known:
		return ""
	case options.Options["SystemdCgroup"] == true:
		return Systemd
	default:
		return Cgroupfs
	}
}

// StopPods stops and removes all pods that a kubelet has started in the runtime, and returns how many
// there were. The kubelet must be stopped, or it would start them again.
func StopPods(ctx context.Context, socket string) (int, error) {
	var pods []*runtime.PodSandbox
	err := connect(ctx, socket, timeout, func(ctx context.Context, c runtime.RuntimeServiceClient) error {
		list, err := c.ListPodSandbox(ctx, &runtime.ListPodSandboxRequest{})
		pods = list.GetItems()
		return err
	})
	errs := []error{err}
	for _, pod := range pods {
		errs = append(errs, connect(ctx, socket, stopTimeout, func(ctx context.Context, c runtime.RuntimeServiceClient) error {
			if _, err := c.StopPodSandbox(ctx, &runtime.StopPodSandboxRequest{PodSandboxId: pod.GetId()}); err != nil {
				return err
			}
			_, err := c.RemovePodSandbox(ctx, &runtime.RemovePodSandboxRequest{PodSandboxId: pod.GetId()})
			return err
		}))
	}
	return len(pods), errors.Join(errs...)
}
