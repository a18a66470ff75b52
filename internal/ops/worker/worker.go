package worker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/kube/podwait"
	"github.com/hactl/hactl/internal/ops/netcheck"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/worker/containerd"
	"github.com/hactl/hactl/internal/units"
)

// The steps, as in the Result.
const (
	StepPreflight = "preflight" // the machine passes the checks
	StepRuntime   = "runtime"   // the container runtime answers
	StepCluster   = "cluster"   // the masters and their CA have been fetched
	StepBalancer  = "balancer"  // this machine's own control-plane endpoint serves
	StepMachine   = "machine"   // the kernel and the runtime have what pods need, or no longer
	StepKubelet   = "kubelet"   // kubelet is configured and runs
	StepReady     = "ready"     // the node is ready
	StepNetwork   = "network"   // its pods reach other nodes' pods, and Services

	StepDrain  = "drain"  // all pods that can run elsewhere have been evicted
	StepStop   = "stop"   // stop kubelet and its pods
	StepRemove = "remove" // delete the Node object
	StepWipe   = "wipe"   // remove files
)

// Config is what Join, Leave and Reset need.
type Config struct {
	Layout layout.Layout
	Ticket *joining.Ticket // nil: the machine joined before
	// Name of the node, socket of the container runtime, labels as KEY=VALUE and taints as
	// KEY[=VALUE]:EFFECT; empty: as before, or determined automatically.
	Name, Socket   string
	Labels, Taints []string
	NodeIP         string // the node's address, or one of each family with a comma; empty: as above
	Kubelet        string // the version of a kubelet on this machine to switch to; empty: as before
	NoWait         bool   // do not wait until the node is ready
	RegisterOnly   bool   // only wait until it is registered
	Drain          bool   // Leave evicts the pods first
	DryRun         bool   // say what would be done, and change nothing

	Hactl  string   // the path of this binary
	Ignore []string // names of checks whose errors are ignored
	Host   units.Host
	// Balancer renders the units of a balancer that listens on the given address.
	Balancer func(ctx context.Context, c *config.Cluster, listen string) (map[string][]byte, error)
	// Prove checks the pod network of a node that is ready, like netcheck.Run.
	Prove func(context.Context, netcheck.Config) (note string, err error)

	// Journaled is called when a step begins and when it is done; nil: not called. Tests interrupt
	// commands there.
	Journaled func(step, state string)
	Progress  io.Writer // nil: none

	master   *asMaster // nil: the machine is only a worker, and gets a balancer of its own
	ownToken string    // the ID of the token that a master has given itself; empty: none
}

// Result is the result of a command. Its JSON is a contract (docs/reference/json.md).
type Result struct {
	Cluster string         `json:"cluster"`
	Node    string         `json:"node"`
	DryRun  bool           `json:"dryRun,omitempty"`
	Steps   []steps.Result `json:"steps"`
}

// Record is what a worker records about itself, in /var/lib/hactl/worker.json.
type Record struct {
	Version int      `json:"version"`
	Cluster string   `json:"cluster"`
	Node    string   `json:"node"`
	Socket  string   `json:"socket"` // of the container runtime
	Labels  []string `json:"labels,omitempty"`
	Taints  []string `json:"taints,omitempty"`
	Master  bool     `json:"master,omitempty"` // it uses its control-plane endpoint as a master
	Left    bool     `json:"left,omitempty"`   // hactl leave has finished
	NodeIP  string   `json:"nodeIP,omitempty"` // as given with --node-ip

	// The other fields are only set in a cluster with joining.Settings.

	Settings   *joining.Settings      `json:"settings,omitempty"`   // this node's part of them
	Pending    bool                   `json:"pending,omitempty"`    // they have not been applied completely
	Configured bool                   `json:"configured,omitempty"` // it is a node because of mastersAsNodes
	Checked    bool                   `json:"checked,omitempty"`    // bootstrap need not wait for its pods
	Kernel     sysctls                `json:"kernel,omitempty"`
	Tuning     config.Tuning          `json:"tuning,omitzero"` // with which the kubelet has run
	Tuned      map[string]tunedSysctl `json:"tuned,omitempty"` // by their paths
	Containerd containerd.Record      `json:"containerd,omitzero"`
}

const recordVersion = 1

func recordFile(l layout.Layout) string { return filepath.Join(l.State(), layout.WorkerJournalName) }

// Read returns this machine's record, or fs.ErrNotExist, wrapped, if it is not a worker.
func Read(l layout.Layout) (Record, error) {
	var r Record
	text, err := os.ReadFile(recordFile(l))
	if err != nil {
		return r, err
	}
	if err = json.Unmarshal(text, &r); err == nil && r.Version != recordVersion {
		err = fmt.Errorf("version %d: this binary knows version %d", r.Version, recordVersion)
	}
	if err != nil {
		return r, exitcode.Errorf(exitcode.Failed, "%s: %w", recordFile(l), err).WithHint("remove the file; then hactl join --worker")
	}
	return r, nil
}

func (r Record) write(l layout.Layout) error {
	r.Version = recordVersion
	return jsonfile.Indented.Write(recordFile(l), r)
}

// run is a command in progress.
type run struct {
	*steps.Runner
	cfg     Config
	record  Record
	known   bool // there was a record already
	result  Result
	kubelet string // the path of the program
	version string // its version
	cluster *config.Cluster
	data    map[string]string // what the masters have published
	base    []byte            // the cluster's KubeletConfiguration
	driver  string            // the cgroup driver

	settings   *joining.Settings // nil: the administrator prepares the machine
	named      joining.Machine   // this machine in cluster.yaml; zero: it is not there
	addresses  string            // for the kubelet's --node-ip; empty: it chooses
	iface      string            // the interface that has them
	unnamed    bool              // the node's name is only the host's, so cluster.yaml may have a better one
	wasNode    bool              // the machine may already run pods
	runtimeErr error             // why the runtime does not serve before it is configured

	pods *podwait.Watcher // nil until a step waits for pods

	restart      bool // the kubelet must restart, even if its files are the same
	registerOnly bool // wait until the node exists, but not until it is ready
	keepsTuning  bool // a running node keeps that of its record, because nobody would wait for its kubelet
	nested       bool // the steps are part of one of bootstrap's
}

func newRun(cfg Config) (*run, error) {
	cfg.Progress = cmp.Or(cfg.Progress, io.Discard)
	r := &run{Runner: steps.NewRunner(cfg.Progress, cfg.Journaled), cfg: cfg, keepsTuning: cfg.NoWait, registerOnly: cfg.RegisterOnly}
	var err error
	r.record, err = Read(cfg.Layout)
	r.known = err == nil
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if cfg.master != nil {
		r.settings = joining.SettingsOf(cfg.master.cluster)
	}
	r.result = Result{Cluster: r.record.Cluster, Node: r.record.Node, DryRun: cfg.DryRun, Steps: []steps.Result{}}
	return r, err
}

// lock keeps other commands from changing this machine.
func (r *run) lock() (unlock func(), err error) {
	if err := os.MkdirAll(r.cfg.Layout.State(), 0o700); err != nil {
		return nil, err
	}
	return steps.Lock(r.cfg.Layout.State())
}

// runSteps runs the steps, and adds them to the result.
func (r *run) runSteps(ctx context.Context, all ...steps.Step) error {
	if r.nested {
		return r.runNested(ctx, all)
	}
	done, err := r.Run(ctx, all...)
	r.result.Steps = append(r.result.Steps, done...)
	return err
}

// runNested runs the steps without adding them to bootstrap's journal.
func (r *run) runNested(ctx context.Context, all []steps.Step) error {
	for _, s := range all {
		note, err := s.Do(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
		if r.cfg.Journaled != nil {
			r.cfg.Journaled("node/"+s.Name, steps.Done)
		}
		if note != "" {
			r.Say("%s: %s", s.Name, note)
		}
	}
	return nil
}

// pause is the time between two attempts while waiting.
const pause = 250 * time.Millisecond

// until calls f until there is nothing left to wait for, and prints each new reason for waiting.
func (r *run) until(ctx context.Context, hint string, f func(context.Context) (waits string, err error)) error {
	return steps.Wait{Every: pause, Adaptive: true, Say: r.SayWaiting, Ended: steps.TimedOut("still waiting", hint)}.Until(ctx, f)
}

// place writes one of our files. If there is one that does not begin with mark, it is somebody
// else's: place first makes a copy, and says so.
func (r *run) place(path string, text []byte, perm fs.FileMode, mark string) error {
	have, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case string(have) == string(text):
		return nil
	case !strings.HasPrefix(string(have), mark):
		aside := asideOf(path)
		if err := atomicfile.Write(aside, have, 0o600); err != nil {
			return err
		}
		r.Say("%s existed, but is not hactl's: it was copied to %s", path, aside)
	}
	return atomicfile.MkdirWrite(path, text, perm, 0o755)
}

// asideOf is the name for the copy of path.
func asideOf(path string) string {
	return atomicfile.UnusedName(path+".before-hactl-", "20060102-150405")
}
