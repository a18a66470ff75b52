package plan

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
)

// Config is the configuration of Gather.
type Config struct {
	Cluster *config.Cluster
	Layout  layout.Layout // where this machine's keys are
	Master  string        // the master for whose flags the new binaries are tested
	From    string        // the directory of the new binaries
	Report  func(context.Context) (*status.Report, error)
	// Agent returns a Server's Emulation and AgentErr.
	Agent   func(context.Context, config.Master) (*config.Emulation, error)
	Request Request
}

// Gather collects the facts: first the report, whose probes would time out on a small machine under the
// load of the rest, then all others at the same time.
func Gather(ctx context.Context, cfg Config) (Facts, error) {
	f := Facts{Cluster: cfg.Cluster, Time: time.Now(), Request: cfg.Request, Servers: make([]Server, len(cfg.Cluster.Masters))}
	admin, err := pki.ReadKubeconfig(cfg.Layout.Kubeconfig("admin"))
	if err != nil {
		return f, err
	}
	var reportErr error
	f.Report, reportErr = cfg.Report(ctx)
	var all sync.WaitGroup
	for i, m := range cfg.Cluster.Masters {
		all.Go(func() {
			f.Servers[i] = serverOf(ctx, cfg.Cluster, m, admin)
			f.Servers[i].Emulation, f.Servers[i].AgentErr = cfg.Agent(ctx, m)
		})
	}
	all.Go(func() {
		f.NodesErr = ask(admin, func(c *apiclient.Client) (err error) { f.Nodes, err = nodes(ctx, c); return err })
	})
	all.Go(func() {
		f.WebhooksErr = ask(admin, func(c *apiclient.Client) (err error) {
			f.Webhooks, err = webhooks(ctx, c)
			f.Obstacle = kube.BrokenWebhook(ctx, c)
			return err
		})
	})
	all.Wait()
	// Only now, because these start large programs, which would keep a small machine from answering in time.
	f.Programs = binaries.Look(ctx, cfg.From)
	f.askFlags(ctx, cfg, "")
	if emulates, _ := f.emulates(); emulates != "" && upgrade.Minor(emulates) < upgrade.Minor(f.to()) && len(f.Refusals) == 0 && f.RefusalsErr == nil {
		f.askFlags(ctx, cfg, emulates)
	}
	return f, reportErr
}

// askFlags tries the flags with the new binaries, while they emulate a version; empty: none.
func (f *Facts) askFlags(ctx context.Context, cfg Config, emulates string) {
	if f.to() != "" {
		future := *cfg.Cluster
		future.Kubernetes.Version, future.Kubernetes.BinDir, future.Kubernetes.Emulation = f.to(), cfg.From, config.Emulating(emulates)
		f.Refusals, f.RefusalsErr = kube.Ask(ctx, &future, cfg.Master)
	}
}

func ask(k pki.Kubeconfig, what func(*apiclient.Client) error) error {
	c, err := apiclient.New(apiclient.Config{Server: k.Server, CA: k.CA, Cert: k.Cert, Key: k.Key})
	if err != nil {
		return err
	}
	defer c.Close()
	return what(c)
}

// serverTimeout is how long an API server may take to answer: its metrics have several megabytes.
const serverTimeout = time.Minute

// serverOf asks one master's API server.
func serverOf(ctx context.Context, c *config.Cluster, m config.Master, admin pki.Kubeconfig) Server {
	s := Server{Master: m.Name}
	admin.Server = "https://" + c.APIServerAddress(m)
	s.Err = ask(admin, func(c *apiclient.Client) error {
		ctx, cancel := context.WithTimeout(ctx, serverTimeout)
		defer cancel()
		var v struct{ GitVersion string }
		if err := c.Do(ctx, http.MethodGet, "/version", nil, &v); err != nil {
			return err
		}
		metrics, err := c.Open(ctx, "/metrics")
		if err != nil {
			return err
		}
		defer metrics.Close()
		s.Version = v.GitVersion
		s.Deprecated, err = deprecated(metrics)
		return err
	})
	return s
}

var label = regexp.MustCompile(`(\w+)="((?:[^"\\]|\\.)*)"`)

// deprecated returns the APIs that an API server counts in the metric
// apiserver_requested_deprecated_apis.
func deprecated(metrics io.Reader) ([]Deprecated, error) {
	var found []Deprecated
	lines := bufio.NewScanner(metrics)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		labels, is := strings.CutPrefix(lines.Text(), "apiserver_requested_deprecated_apis{")
		if !is {
			continue
		}
		of := map[string]string{}
		for _, l := range label.FindAllStringSubmatch(labels, -1) {
			of[l[1]] = l[2]
		}
		d := Deprecated{Group: of["group"], Version: of["version"], Resource: of["resource"], Removed: of["removed_release"]}
		if !slices.Contains(found, d) { // there is one line for each subresource
			found = append(found, d)
		}
	}
	return found, lines.Err()
}

func nodes(ctx context.Context, c *apiclient.Client) ([]Node, error) {
	return apiclient.ListTrimmed(ctx, c, apiclient.Nodes, nil, func(n corev1.Node) Node {
		return Node{n.Name, n.Status.NodeInfo.KubeletVersion, n.Status.NodeInfo.ContainerRuntimeVersion}
	})
}

// webhooks returns those that have to answer before certain objects can be written, but whose
// service has no ready pod.
func webhooks(ctx context.Context, c *apiclient.Client) ([]Webhook, error) {
	var found []Webhook
	ready := map[string]bool{} // by service
	for _, r := range []apiclient.Resource{apiclient.ValidatingWebhooks, apiclient.MutatingWebhooks} {
		all, err := apiclient.List[apiclient.WebhookConfiguration](ctx, c, r, nil)
		if err != nil {
			return nil, err
		}
		for _, item := range all {
			for _, hook := range item.Webhooks {
				service := hook.ClientConfig.Service
				if hook.FailurePolicy == nil || *hook.FailurePolicy != admissionv1.Fail || service == nil {
					continue
				}
				name := service.Namespace + "/" + service.Name
				if _, known := ready[name]; !known {
					var err error
					if ready[name], err = c.ServiceReady(ctx, service.Namespace, service.Name); err != nil {
						return nil, err
					}
				}
				if !ready[name] {
					found = append(found, Webhook{hook.Name, item.Name, name})
				}
			}
		}
	}
	return found, nil
}
