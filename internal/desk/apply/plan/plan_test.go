package plan

import (
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/must"
)

const file = `{apiVersion: hactl/v1, kind: Cluster, name: prod, kubernetes: {version: v1.36.3}, mastersAsNodes: none,
masters: [{name: m1, address: 10.0.0.11}, {name: m2, address: 10.0.0.12}, {name: m3, address: 10.0.0.13}],
workers: [{name: w1, address: 10.0.0.21}, {name: w2, address: 10.0.0.22}]}`

func parse(t *testing.T) *config.Cluster {
	return must.Get(config.Parse("cluster.yaml", []byte(file)))(t)
}

func newCA(t *testing.T) []byte {
	ca, _ := must.CA(t, "ca")
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Raw})
}

// running returns a cluster that is what its file says.
func running(t *testing.T) *Input {
	w := &Input{Desired: Desired{Cluster: parse(t), NamesVersion: true}, Machines: map[string]Facts{}}
	w.Status = &status.Report{Etcd: status.Etcd{Quorum: status.Yes}}
	w.offer("hactl_0.3.0_amd64.deb", "hactl-kube_1.36.3_amd64.deb", "hactl-node_1.36.3_amd64.deb", "hactl-9.0.0-1.x86_64.rpm")
	ca := newCA(t)
	for _, m := range w.Cluster.Machines() {
		f := bare(m.Name)
		f.Role, f.Cluster, f.Name, f.CA, f.Current, f.Hactl = Worker, "prod", m.Name, ca, true, true
		if f.Installed = map[string]string{Hactl: "v0.3.0"}; m.Master {
			f.Role, f.Running, f.Config, f.Kubernetes, f.Installed[Kube] = Master, true, parse(t), "v1.36.3", "v1.36.3"
		} else {
			f.Kubelet, f.Installed[Node] = true, "v1.36.3"
		}
		w.Machines[m.Name] = f
	}
	return w
}

func bare(name string) Facts {
	return Facts{BootID: name, Arch: "amd64", Format: "deb", Systemd: true, Free: 1 << 30}
}

func (w *Input) offer(names ...string) {
	for _, name := range names {
		p, _ := PackageOf(File{Path: name, Size: 1 << 20})
		w.Packages = append(w.Packages, p)
	}
}

func (w *Input) erase(names ...string) {
	for _, name := range names {
		w.Machines[name] = bare(name)
	}
}

func (w *Input) change(do func(*Facts), names ...string) {
	for _, name := range names {
		f := w.Machines[name]
		do(&f)
		w.Machines[name] = f
	}
}

func (w *Input) wantNext() {
	w.Cluster.Kubernetes.Version = "v1.37.3"
	w.offer("hactl-kube_1.37.3_amd64.deb", "hactl-node_1.37.3_amd64.deb")
}

// byKubeadm makes the cluster one of kubeadm, and the wish a step of its adoption.
func byKubeadm(step Action) func(*Input) {
	return func(w *Input) {
		w.erase("m1", "m2", "m3", "w1", "w2")
		w.change(func(f *Facts) { f.Kubeadm = "v1.36.3" }, "m1", "m2", "m3")
		w.Adopt = step
	}
}

// adopting is byKubeadm for a cluster that can still go back.
func adopting(step Action) func(*Input) {
	return func(w *Input) {
		w.change(func(f *Facts) { f.Adopting = true }, "m1", "m2", "m3")
		w.Adopt = step
	}
}

func TestAnAdoptionInstallsTheVersionThatRuns(t *testing.T) {
	w := running(t)
	byKubeadm(AdoptPlan)(w)
	w.wantNext()
	w.NamesVersion, w.Cluster.MastersAsNodes = false, config.DefaultV1().MastersAsNodes
	p, err := Make(*w)
	if err != nil || p.Tasks()[0].About != "install hactl v0.3.0, hactl-kube v1.36.3" {
		t.Errorf("%+v, %v", p, err)
	}
}

// outline returns each stage's action and machines.
func outline(p *Plan) string {
	var stages []string
	for _, s := range p.Stages {
		text := string(s.Tasks[0].Action)
		for _, task := range s.Tasks {
			text += " " + task.Machine
		}
		stages = append(stages, text)
	}
	return strings.Join(stages, "; ")
}

func TestPlans(t *testing.T) {
	const inTurn = "reconfigure m1; reconfigure m2; reconfigure m3"
	for name, c := range map[string]struct {
		change func(*Input)
		want   string
	}{
		"unchanged":                        {func(*Input) {}, ""},
		"no version means the running one": {func(w *Input) { w.wantNext(); w.NamesVersion = false }, ""},
		"bare machines": {
			func(w *Input) { w.erase("m1", "m2", "m3", "w1", "w2") },
			"install m1 m2 m3 w1 w2; bootstrap m1 m2 m3; join-worker w1 w2",
		},
		"one machine is enough": {
			func(w *Input) {
				w.Cluster.Masters, w.Cluster.Workers, w.Machines = w.Cluster.Masters[:1], nil, map[string]Facts{"m1": bare("m1")}
			},
			"install m1; bootstrap m1",
		},
		"one master grows to three": {
			func(w *Input) {
				w.erase("m2", "m3")
				w.change(func(f *Facts) { f.Config.Masters = f.Config.Masters[:1] }, "m1")
			},
			"install m2 m3; join-master m2 m3; reconfigure m1",
		},
		"an adoption's plan":             {byKubeadm(AdoptPlan), "install m1; adopt-plan m1"},
		"an adoption":                    {byKubeadm(AdoptApply), "install m1 m2 m3; adopt-check m1 m2 m3; adopt-apply m1 m2 m3"},
		"an undo":                        {adopting(AdoptUndo), "adopt-undo m1 m2 m3"},
		"nothing to undo":                {byKubeadm(AdoptUndo), ""},
		"a commit":                       {adopting(AdoptCommit), "adopt-commit m1 m2 m3"},
		"nothing to commit":              {func(w *Input) { w.Adopt = AdoptCommit }, ""},
		"a setting":                      {func(w *Input) { w.Cluster.Etcd.Quota *= 2 }, inTurn},
		"a setting without a quorum":     {func(w *Input) { w.Cluster.Etcd.Quota *= 2; w.Status.Etcd.Quorum = status.No }, "reconfigure m1 m2 m3"},
		"an interrupted master":          {func(w *Input) { w.change(func(f *Facts) { f.Unfinished = "bootstrap" }, "m2") }, "reconfigure m2"},
		"the first master lost its disk": {func(w *Input) { w.erase("m1") }, "install m1; join-master m1"},
		"a setting for the kubelets":     {func(w *Input) { w.Cluster.Kubelet = map[string]any{"maxPods": 50.0} }, inTurn + "; join-worker w1; join-worker w2"},
		"a sysctl for one": {
			func(w *Input) { w.Cluster.Workers[1].Sysctls = map[string]string{"vm.swappiness": "0"} }, inTurn + "; join-worker w2",
		},
		"a worker has settings that the file has not": {func(w *Input) { w.change(func(f *Facts) { f.Tuning = "other" }, "w1") }, "join-worker w1"},
		"a worker is down": {func(w *Input) { w.erase("w2"); w.Machines["w1"] = Facts{Down: true} }, "install w2; join-worker w2"},
		"a worker less":    {func(w *Input) { w.Cluster.Workers = w.Cluster.Workers[:1] }, ""},
		"pruned":           {func(w *Input) { w.Cluster.Workers, w.Prune = w.Cluster.Workers[:1], true }, "remove w2; " + inTurn},
		"pruned, and the machine is another cluster's now": {func(w *Input) {
			w.Cluster.Workers, w.Prune = w.Cluster.Workers[:1], true
			w.change(func(f *Facts) { f.CA = newCA(t) }, "w2")
		}, "forget w2; " + inTurn},
		"a new hactl":                {func(w *Input) { w.offer("hactl_0.4.0~git1.gabc_amd64.deb") }, "upgrade-hactl m1; join-worker w1; join-worker w2"},
		"an older hactl":             {func(w *Input) { w.Packages = nil; w.offer("hactl_0.3.0~git1.gabc_amd64.deb") }, ""},
		"kubelets wait for finalize": {(*Input).wantNext, "upgrade-kubernetes m1; " + inTurn},
		"also in the next run": {func(w *Input) {
			w.wantNext()
			w.change(func(f *Facts) { f.Kubernetes, f.Emulated, f.Config = "v1.37.3", "v1.36.3", w.Cluster }, "m1", "m2", "m3")
		}, ""},
		"finalized": {
			func(w *Input) { w.wantNext(); w.Finalize, w.Batch = true, 2 },
			"upgrade-kubernetes m1; finalize m1; " + inTurn + "; upgrade-node w1 w2",
		},
		"a node gets its certificate before its upgrade": {func(w *Input) {
			w.change(func(f *Facts) { f.OldKubelet, f.Current = true, false }, "w1", "w2")
			w.Rejoin = []string{"w2"}
		}, "join-worker w2; upgrade-node w1; upgrade-node w2"},
		"a drained node comes first": {func(w *Input) {
			w.change(func(f *Facts) { f.OldKubelet = true }, "w1")
			w.Status.Maintenance = []status.Maintenance{{Machine: "w2", Reason: Reason}}
		}, "upgrade-node w2; upgrade-node w1"},
		"restore": {
			func(w *Input) {
				w.Backup = &Backup{Cluster: "prod", CA: w.Machines["w1"].CA}
				w.erase("m1", "m2", "m3")
			},
			"install m1 m2 m3; restore m1 m2 m3; join-worker w1 w2",
		},
	} {
		w := running(t)
		c.change(w)
		p, err := Make(*w)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if got := outline(p); got != c.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, c.want)
		}
		destroys := slices.ContainsFunc(p.Tasks(), func(t Task) bool { return t.Action == Remove || t.Action == Forget || t.Action == AdoptCommit })
		if destroys != (p.Question != "") {
			t.Errorf("%s: the question is %q", name, p.Question)
		}
	}
}

// A restore leaves the emulation that the machines have recorded, and is no finalization.
func TestARestoreGivesNoKubeletNewerThanTheAPI(t *testing.T) {
	for version, want := range map[string]string{"v1.37.3": "v1.36.3", "v1.36.4": "v1.36.4"} {
		for _, finalize := range []bool{false, true} {
			w := running(t)
			w.wantNext()
			w.change(func(f *Facts) { f.Kubernetes, f.Emulated = "v1.37.3", "v1.36.3" }, "m1", "m2", "m3")
			w.erase("w2")
			w.Cluster.Kubernetes.Version, w.Finalize, w.Backup = version, finalize, &Backup{Cluster: "prod", CA: w.Machines["m1"].CA}
			p := must.Get(Make(*w))(t)
			installs := p.Stages[0].Tasks
			if last := installs[len(installs)-1]; last.Machine != "w2" || w.Machines["w2"].kubelet(last) != want {
				t.Errorf("to %s, finalize %v: want kubelet %s on w2, got %+v", version, finalize, want, last)
			}
		}
	}
}

func TestRefusals(t *testing.T) {
	on := func(name string, do func(*Facts)) func(*Input) { return func(w *Input) { w.change(do, name) } }
	for want, falsify := range map[string]func(*Input){
		"w2: --images not for arm64": func(w *Input) {
			w.change(func(f *Facts) { f.Arch = "arm64" }, "w2")
			w.Images = []Archive{{Check: func(arch string) error { return map[string]error{"arm64": errors.New("not for arm64")}[arch] }}}
		},
		"w1: its hactl is too old for cloudProvider": func(w *Input) {
			w.Cluster.CloudProvider = config.CloudExternal
			w.change(func(f *Facts) { f.CannotTune = true }, "w1")
		},
		"w1: it is a worker of another cluster":         on("w1", func(f *Facts) { f.Cluster = "test" }),
		"m1: it is a master of a kubeadm cluster":       byKubeadm(""),
		"m1: its adoption is neither":                   adopting(""),
		"m1: hactl has not taken it over":               byKubeadm(AdoptCommit),
		"m3: kubeadm runs no API server":                func(w *Input) { byKubeadm(AdoptApply)(w); w.erase("m3") },
		"m2: it has other keys than m1":                 on("m2", func(f *Facts) { f.CA = newCA(t) }),
		"w2: it is the cluster's worker w9":             on("w2", func(f *Facts) { f.Name = "w9" }),
		"m3: ssh leads to the same machine":             on("m3", func(f *Facts) { f.BootID = "m1" }),
		"m3: this master does not answer":               on("m3", func(f *Facts) { *f = Facts{Down: true} }),
		"m1: a restore was interrupted":                 on("m1", func(f *Facts) { f.Unfinished = "restore" }),
		"above the kubelet's eviction threshold":        on("w1", func(f *Facts) { *f = bare("w1"); f.Room = new(int64(-1)) }),
		"w1: its disk has":                              on("w1", func(f *Facts) { *f = bare("w1"); f.Free = 0 }),
		"none of the masters in the file":               func(w *Input) { w.erase("m1", "m2", "m3") },
		"m3: it is in the cluster, and not in the file": func(w *Input) { w.Cluster.Masters[2].Name = "m4"; w.erase("m4") },
		"the file names the older":                      func(w *Input) { w.Cluster.Kubernetes.Version = "v1.35.4" },
		"no quorum":                                     func(w *Input) { w.erase("m2", "m3"); w.Status.Etcd.Quorum = status.No },
		"does not report the cluster's status":          func(w *Input) { w.Refresh, w.Status = true, nil },
		"other keys than the backup":                    func(w *Input) { w.Backup = &Backup{Cluster: "prod", CA: newCA(t)} },
		"masters cannot join during an upgrade": func(w *Input) { // all API servers are new already
			w.Upgrade = &upgrade.Record{Format: 1, From: "v1.36.2", To: "v1.36.3", Began: time.Now()}
			w.erase("m3")
		},
		"on their way to v1.36.9": func(w *Input) { w.Upgrade = &upgrade.Record{Format: 1, To: "v1.36.9", Began: time.Now()} },
	} {
		w := running(t)
		falsify(w)
		if _, err := Make(*w); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

func TestWorkersDoNotWaitForAPluginThatFollows(t *testing.T) {
	for _, tc := range []struct{ builtIn, own, replaces, want bool }{{own: true, want: true}, {}, {builtIn: true, own: true}, {own: true, replaces: true}} {
		w := running(t)
		w.erase("w1")
		w.Cluster.Addons.Network.Enabled = tc.builtIn
		if tc.own {
			w.Cluster.Addons.Own = []config.OwnAddon{{Name: "plugin", Files: []string{"plugin.yaml"}}}
		}
		if tc.replaces { // w1 must be ready for the pods of w2
			w.Cluster.Workers, w.Prune = w.Cluster.Workers[:1], true
		}
		if got := slices.ContainsFunc(must.Get(Make(*w))(t).Tasks(), func(t Task) bool { return t.BeforeNetwork }); got != tc.want {
			t.Errorf("%+v: %t", tc, got)
		}
	}
}
