package cri

import (
	"context"
	"net"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"google.golang.org/grpc"
	runtime "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/hactl/hactl/test/must"
)

// fake is a runtime with two pods. The lab's tests ask a real containerd.
type fake struct {
	runtime.UnimplementedRuntimeServiceServer
	info    map[string]string
	stopped []string
}

func (f *fake) Version(context.Context, *runtime.VersionRequest) (*runtime.VersionResponse, error) {
	return &runtime.VersionResponse{RuntimeName: "containerd", RuntimeVersion: "1.6.20"}, nil
}

func (f *fake) Status(context.Context, *runtime.StatusRequest) (*runtime.StatusResponse, error) {
	return &runtime.StatusResponse{Info: f.info, Status: &runtime.RuntimeStatus{Conditions: []*runtime.RuntimeCondition{
		{Type: runtime.RuntimeReady, Status: true}, {Type: runtime.NetworkReady, Reason: "NetworkPluginNotReady", Message: "cni plugin not initialized"},
	}}}, nil
}

func (f *fake) ListPodSandbox(context.Context, *runtime.ListPodSandboxRequest) (*runtime.ListPodSandboxResponse, error) {
	return &runtime.ListPodSandboxResponse{Items: []*runtime.PodSandbox{{Id: "a"}, {Id: "b"}}}, nil
}

func (f *fake) StopPodSandbox(_ context.Context, r *runtime.StopPodSandboxRequest) (*runtime.StopPodSandboxResponse, error) {
	f.stopped = append(f.stopped, r.GetPodSandboxId())
	return &runtime.StopPodSandboxResponse{}, nil
}

func (f *fake) RemovePodSandbox(_ context.Context, r *runtime.RemovePodSandboxRequest) (*runtime.RemovePodSandboxResponse, error) {
	f.stopped = append(f.stopped, "remove "+r.GetPodSandboxId())
	return &runtime.RemovePodSandboxResponse{}, nil
}

// newer also tells its configuration.
type newer struct {
	*fake
	driver runtime.CgroupDriver
}

func (n newer) RuntimeConfig(context.Context, *runtime.RuntimeConfigRequest) (*runtime.RuntimeConfigResponse, error) {
	return &runtime.RuntimeConfigResponse{Linux: &runtime.LinuxRuntimeConfiguration{CgroupDriver: n.driver}}, nil
}

func serve(t *testing.T, server runtime.RuntimeServiceServer) (socket string) {
	t.Helper()
	socket = filepath.Join(t.TempDir(), "s")
	ln := must.Get(net.Listen("unix", socket))(t)
	s := grpc.NewServer()
	if server != nil {
		runtime.RegisterRuntimeServiceServer(s, server)
	}
	done := make(chan struct{})
	go func() { defer close(done); _ = s.Serve(ln) }()
	t.Cleanup(func() { s.Stop(); <-done })
	return socket
}

func TestAsk(t *testing.T) {
	const config = `{"containerd": {"defaultRuntimeName": "runc", "runtimes": {"runc": {"options": {"SystemdCgroup": true}}, "other": {"options": {}}}}}`
	for _, c := range []struct {
		name   string
		server runtime.RuntimeServiceServer
		driver string
	}{
		{"it says systemd", newer{&fake{}, runtime.CgroupDriver_SYSTEMD}, Systemd},
		{"it says cgroupfs", newer{&fake{}, runtime.CgroupDriver_CGROUPFS}, Cgroupfs},
		{"an older containerd with systemd", &fake{info: map[string]string{"config": config}}, Systemd},
		{"an older containerd without", &fake{info: map[string]string{"config": strings.Replace(config, "true", "false", 1)}}, Cgroupfs},
		{"one that does not say", &fake{}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			socket := serve(t, c.server)
			got, err := Ask(t.Context(), socket)
			want := Runtime{Socket: socket, Name: "containerd", Version: "1.6.20", CgroupDriver: c.driver}
			if err != nil || got != want {
				t.Errorf("%+v, %v, want %+v", got, err, want)
			}
		})
	}
}

func TestSystemdSetting(t *testing.T) {
	for name, want := range map[string]string{"containerd": "SystemdCgroup = true", "cri-o": `cgroup_manager = "systemd"`} {
		if got := (Runtime{Name: name}).SystemdSetting(); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

// Docker's packages install containerd with the part that kubelets need switched off.
func TestAskWithoutCRI(t *testing.T) {
	if _, err := Ask(t.Context(), serve(t, nil)); err == nil || !strings.Contains(err.Error(), "does not serve kubelets") {
		t.Errorf("%v", err)
	}
}

func TestFind(t *testing.T) {
	one, two, none := serve(t, nil), serve(t, nil), filepath.Join(t.TempDir(), "none")
	if got, err := Find([]string{none, one}); err != nil || got != one {
		t.Errorf("%s, %v", got, err)
	}
	for words, candidates := range map[string][]string{"no container runtime": {none, t.TempDir()}, "several": {one, two}} {
		if _, err := Find(candidates); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("%v: %v", candidates, err)
		}
	}
}

func TestStopPods(t *testing.T) {
	f := &fake{}
	n, err := StopPods(t.Context(), serve(t, f))
	if want := []string{"a", "remove a", "b", "remove b"}; err != nil || n != 2 || !reflect.DeepEqual(f.stopped, want) {
		t.Errorf("%d pods, %v, %v", n, f.stopped, err)
	}
}
