//go:build lab

package telemetry

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/testwait"
)

const patience = 10 * time.Minute

// workload returns the pod of an add-on's workload, and the files in the ConfigMap of the same name.
func workload(t *testing.T, addon, settings, name string) (pod corev1.PodSpec, files map[string]string) {
	t.Helper()
	c, err := config.Parse("cluster.yaml", fmt.Appendf(nil,
		"apiVersion: hactl/v1\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 192.0.2.1}]\naddons: {%s: {%s}}\n", addon, settings))
	must.Do(t, err)
	objects := must.Get(builtin.Render(addon, c))(t)
	for _, o := range objects {
		if o.GetName() != name {
			continue
		}
		if spec, found, _ := unstructured.NestedMap(o.Object, "spec", "template", "spec"); found {
			must.Do(t, runtime.DefaultUnstructuredConverter.FromUnstructured(spec, &pod))
		} else if o.GetKind() == "ConfigMap" {
			files, _, _ = unstructured.NestedStringMap(o.Object, "data")
		}
	}
	return pod, files
}

func program(t *testing.T, set func(string) (programs.Set, error), name string) string {
	t.Helper()
	dir, _, err := programs.Find(t.Context(), set)
	must.Do(t, err)
	return filepath.Join(dir, name)
}

func freeAddress(t *testing.T) string {
	t.Helper()
	ln := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer ln.Close()
	return ln.Addr().String()
}

// serve starts a program, and waits until it listens at the address. stop signals it and waits.
func serve(t *testing.T, address string, env []string, argv ...string) (stop func(syscall.Signal)) {
	t.Helper()
	log := must.Get(os.Create(filepath.Join(t.TempDir(), "log")))(t)
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), env...), log, log
	must.Do(t, cmd.Start())
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	wait := sync.OnceFunc(func() { <-ended })
	stop = func(s syscall.Signal) {
		_ = cmd.Process.Signal(s)
		wait()
	}
	t.Cleanup(func() {
		stop(syscall.SIGKILL)
		if text, _ := os.ReadFile(log.Name()); log.Close() == nil && t.Failed() {
			t.Logf("%s:\n%s", argv[0], text[max(0, len(text)-4000):])
		}
	})
	testwait.For(t, argv[0]+" to listen", patience, func() error {
		if len(ended) > 0 {
			t.Fatalf("%s has ended", argv[0])
		}
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return stop
}

func get(url string) (string, error) {
	resp, err := (&http.Client{Timeout: time.Minute}).Get(url)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", url, resp.Status, text)
	}
	return string(text), err
}

// line is what a store has of a log line.
type line struct{ text, source, host, pod string }

// store is a running server. lines returns all that it has.
type store struct {
	address string
	lines   func() ([]line, error)
}

// victoriaLogs runs with the add-on's arguments, after the flags.
func victoriaLogs(t *testing.T, flags ...string) store {
	address := freeAddress(t)
	pod, _ := workload(t, config.AddonLogging, "", "store")
	c := pod.Containers[0]
	argv := append(append([]string{program(t, programs.VictoriaLogs, "victoria-logs")}, flags...), c.Args...)
	serve(t, address, []string{c.Env[0].Name + "=" + c.Env[0].Value}, append(argv, "-httpListenAddr="+address, "-storageDataPath="+t.TempDir())...)
	return store{address, func() (all []line, err error) {
		text, err := get("http://" + address + "/select/logsql/query?query=*")
		for dec := json.NewDecoder(strings.NewReader(text)); err == nil && dec.More(); {
			var f map[string]string
			err = dec.Decode(&f)
			all = append(all, line{f["_msg"], f["source"], f["host.name"], f["k8s.pod.name"]})
		}
		return all, err
	}}
}

// openSearch runs conda-forge's build, which has no security plugin.
func openSearch(t *testing.T) store {
	prefix := must.Get(programs.Conda(t.Context(), "opensearch", "3.5.0"))(t)
	server := filepath.Join(prefix, "libexec", "opensearch", "bin", "opensearch")
	// It refuses to run as root, so it gets another identity in a user namespace.
	address, dir := freeAddress(t), t.TempDir()
	_, port, _ := net.SplitHostPort(address)
	_, transport, _ := net.SplitHostPort(freeAddress(t))
	serve(t, address,
		[]string{"OPENSEARCH_JAVA_HOME=" + filepath.Join(prefix, "lib", "jvm"), "OPENSEARCH_TMPDIR=" + dir, "OPENSEARCH_JAVA_OPTS=-Xms512m -Xmx512m -XX:TieredStopAtLevel=1"},
		"unshare", "--map-user=1000", "--map-group=1000", server, "-Ediscovery.type=single-node", "-Enetwork.host=127.0.0.1",
		"-Ehttp.port="+port, "-Etransport.port="+transport, "-Epath.data="+dir, "-Epath.logs="+dir, "-Ecluster.routing.allocation.disk.threshold_enabled=false")
	return store{address, func() (all []line, err error) {
		var answer struct {
			Hits struct {
				Hits []struct {
					Source struct {
						Body     string
						Resource map[string]string
					} `json:"_source"`
				}
			}
		}
		text, err := get("http://" + address + "/hactl-logs-*/_search?size=10000")
		if err == nil {
			err = json.Unmarshal([]byte(text), &answer)
		}
		for _, h := range answer.Hits.Hits {
			all = append(all, line{h.Source.Body, h.Source.Resource["source"], h.Source.Resource["host.name"], h.Source.Resource["k8s.pod.name"]})
		}
		return all, err
	}}
}
