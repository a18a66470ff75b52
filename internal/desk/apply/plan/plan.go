package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/revoke"
)

// Action is what a Task does. The words are part of the JSON.
type Action string

// The actions.
const (
	Install           Action = "install"            // packages, which starts nothing
	Import            Action = "import"             // archives of images
	Bootstrap         Action = "bootstrap"          // create the cluster
	Restore           Action = "restore"            // create it from a backup
	JoinMaster        Action = "join-master"        // also as a spare
	Reconfigure       Action = "reconfigure"        // bootstrap on a master
	UpgradeHactl      Action = "upgrade-hactl"      // on all masters
	UpgradeKubernetes Action = "upgrade-kubernetes" // on all masters
	Finalize          Action = "finalize"           // the second step of a minor upgrade
	JoinWorker        Action = "join-worker"        // also again
	UpgradeNode       Action = "upgrade-node"       // download, drain, install, restart the kubelet
	Remove            Action = "remove"             // drain, leave, reset
	Forget            Action = "forget"             // remove the member and the node of a machine that is gone

	AdoptPlan   Action = "adopt-plan"  // describe kubeadm's cluster
	AdoptCheck  Action = "adopt-check" // a dry run of AdoptApply
	AdoptApply  Action = "adopt-apply"
	AdoptUndo   Action = "adopt-undo"
	AdoptCommit Action = "adopt-commit"
)

// OnlyReads reports whether the action leaves its machine as it is.
func (a Action) OnlyReads() bool { return a == AdoptPlan || a == AdoptCheck }

// Task is an action on one machine.
type Task struct {
	Machine string
	Action  Action
	About   string // for people

	Packages   []Package       // to install first
	Images     []File          // for Import
	Config     *config.Cluster // for the actions that install cluster.yaml
	Kubernetes string          // the version that the machine must have afterwards; empty: no matter
	Kubelet    string          // the version of the kubelet to switch to; empty: that of the package, or the machine's own
	Download   bool            // no package has that kubelet
	// BeforeNetwork means that a worker's join ends once its node is registered, since the network plugin may be among
	// the user's add-ons, which follow.
	BeforeNetwork bool
}

// Stage has tasks that run side by side. If a task fails, no later stage begins.
type Stage struct {
	Tasks []Task
	// Together means that the tasks wait for each other, so that all end if any fails.
	Together bool
	// Optional means that later stages do begin.
	Optional bool
	// Share names the running masters that first get the Config of the tasks, because their agents compare it
	// with that of a master that joins.
	Share []string
}

// Plan is what makes the machines what the file says.
type Plan struct {
	Stages []Stage
	// Check is the configuration that masters are checked with before any upgrade.
	Check *config.Cluster
	// Kubernetes is the version that the API has afterwards.
	Kubernetes string
	Skipped    map[string]string // why a machine is left as it is
	Notes      []string
	// Warnings are the Notes that are also shown before the first task.
	Warnings []string
	// Question must be answered with yes first; empty: nothing is destroyed.
	Question string
	// Caution is a question for a user at a terminal. A script goes on.
	Caution string
	Changes []Change
	// Reassigned names the Contexts that will mean another cluster, once that is created or restored.
	Reassigned []string
}

// Tasks returns all tasks in order.
func (p *Plan) Tasks() (all []Task) {
	for _, s := range p.Stages {
		all = append(all, s.Tasks...)
	}
	return all
}

func (p *Plan) add(s Stage) {
	if len(s.Tasks) > 0 {
		p.Stages = append(p.Stages, s)
	}
}

// inTurn adds stages of n tasks.
func (p *Plan) inTurn(n int, tasks ...Task) {
	for batch := range slices.Chunk(tasks, n) {
		p.add(Stage{Tasks: batch})
	}
}

func (p *Plan) note(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}

func (p *Plan) warn(format string, args ...any) {
	p.note(format, args...)
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}

// caution puts a sentence before the plan's question. Without a question, only a user at a terminal is asked.
func (p *Plan) caution(sentence string) {
	if p.Question != "" {
		p.Question = sentence + ". " + p.Question
	} else {
		p.Caution = sentence + ". " + cmp.Or(p.Caution, "Go ahead?")
	}
}

// planner is a plan being made.
type planner struct {
	Input
	*Plan
	written  *config.Cluster // the file as a machine reads it
	lead     string
	machines []config.Machine // those of the file that take part
	running  string           // Kubernetes' version now; in a new cluster, the wanted version
	wanted   string
	served   string          // the version of the API when the masters are done, which limits the kubelets
	joined   map[string]bool // the masters that join while others have yet to leave
	behind   []string        // the nodes whose kubelet stays older than that
	faults   []error
}

// Make returns the plan, or an error that joins a *Fault for each reason why there is none.
func Make(w Input) (*Plan, error) {
	p := &planner{Input: w, Plan: &Plan{Skipped: map[string]string{}}, written: w.Cluster.AsWritten(), lead: w.Lead(), joined: map[string]bool{}}
	p.chooseMachines()
	p.chooseVersions()
	if p.Adopt == "" {
		p.refuseKubeadm()
	}
	p.refuseRunningCluster()
	p.refuseMixedPractice()
	p.refuseOtherCluster()
	p.refuseStrangers()
	if len(p.faults) > 0 {
		return nil, p.err()
	}
	if p.Adopt == "" {
		p.converge()
		p.judgeRelease()
	} else {
		p.adopt()
	}
	p.refuseFullDisks()
	if len(p.faults) > 0 {
		return nil, p.err()
	}
	p.Kubernetes = p.served
	return p.Plan, nil
}

// converge adds the stages that make the machines what the file says.
func (p *planner) converge() {
	first, leaving, last := p.removals()
	final := p.config(p.wanted, nil)
	interim := p.config(p.wanted, p.kept(first))
	p.Check = p.config(p.running, nil)
	if p.Prune {
		p.compareSettings(final)
	} else {
		p.compareSettings(interim)
	}

	p.install()
	p.inTurn(1, first...)
	fewest := p.replaceMasters(leaving, interim)
	p.masters(interim)
	p.joinWorkers(len(last) > 0)
	p.upgradeNodes()
	p.inTurn(1, last...)
	if len(last) > 0 { // only now, so that an interrupted run still finds them
		p.inTurn(1, p.reconfigureAll(final)...)
	}
	p.askToRemove(fewest)
	p.noteForApplications()
	p.warnOfOtherCluster()
}

// chooseMachines leaves out those that cannot take part, and need not.
func (p *planner) chooseMachines() {
	for _, m := range p.Cluster.Machines() {
		_, busy := p.maintenance(m.Name)
		switch down := p.Machines[m.Name].Down; {
		case slices.Contains(p.Without, m.Name):
			p.Skipped[m.Name] = "--without names it"
		case p.Machines[m.Name].Revoked:
			p.faults = append(p.faults, &Fault{m.Name, revoke.Refusal()})
		case down && !m.Master:
			p.Skipped[m.Name] = "it does not answer"
		case down:
			p.refuse(m.Name, "start it, or go on without it: --without "+m.Name, "this master does not answer")
		case busy && !m.Master:
			p.Skipped[m.Name] = "it is in maintenance"
		default:
			p.machines = append(p.machines, m)
		}
	}
}

func (p *planner) chooseVersions() {
	p.wanted = p.Cluster.Kubernetes.Version
	emulated := ""
	for _, m := range p.machines {
		if f := p.Machines[m.Name]; f.Role == Master && !f.Left && f.Kubernetes != "" {
			if p.running == "" || older(f.Kubernetes, p.running) {
				p.running = f.Kubernetes
			}
			emulated = cmp.Or(emulated, f.Emulated)
		}
	}
	if p.Backup != nil {
		p.running = p.Backup.Kubernetes
	}
	if !p.NamesVersion {
		p.wanted = cmp.Or(p.running, p.versionAtHand(), p.wanted)
	}
	if p.running == "" || p.Backup != nil {
		p.running = p.wanted
	}
	switch {
	case p.Finalize && p.Backup == nil:
		p.served = p.wanted
	case !sameMinor(p.running, p.wanted):
		p.served = p.running
	case emulated != "" && older(emulated, p.wanted) && !sameMinor(emulated, p.wanted): // a restore keeps that, too
		p.served = emulated
	default:
		p.served = p.wanted
	}
}

// versionAtHand returns the Kubernetes that kubeadm runs on the first master, or else the newest in a package.
func (p *planner) versionAtHand() string {
	if len(p.machines) == 0 {
		return ""
	}
	f := p.Machines[p.machines[0].Name]
	if config.Supported(f.Kubeadm) {
		return f.Kubeadm
	}
	if pkg, found := p.Packages.newest(Kube, f, ""); found {
		return pkg.Version
	}
	return cmp.Or(f.Installed[Kube], f.Kubernetes)
}

// config returns cluster.yaml for the machines, with further workers.
func (p *planner) config(version string, more []config.Worker) *config.Cluster {
	c := p.written.WithoutSSH()
	c.Kubernetes.Version, c.Workers = version, append(c.Workers, more...)
	return c
}

// install gives new machines their packages, and all nodes the images.
func (p *planner) install() {
	var installs, imports Stage
	for _, m := range p.machines {
		f, t := p.Machines[m.Name], Task{Machine: m.Name, Action: Install}
		adopted, restored := m.Master && p.Adopt != "", m.Master && p.Backup != nil
		isNode := p.isNode(m) && !adopted
		isNew := f.Role == None || restored
		if isNew {
			t.Packages = p.need(m, Hactl, f.Hactl, "")
		}
		if isNew && m.Master {
			t.Packages = append(t.Packages, p.Packages.kube(f, p.wanted)...)
			packaged := slices.ContainsFunc(t.Packages, func(pkg Package) bool { return pkg.Name == Kube })
			if !packaged && f.Installed[Kube] != p.wanted && f.Kubernetes != p.wanted {
				t.Kubernetes = p.wanted
			}
		}
		needsPackage := isNew || !f.Kubelet
		needsKubelet := needsPackage || f.Left
		if isNode && needsPackage {
			t.Packages = append(t.Packages, p.need(m, Node, f.Kubelet, p.nodeLimit(f))...)
		}
		if isNode && needsKubelet {
			t = p.withKubelet(t)
			p.noteIfBehind(t)
		}
		t.About = describe(t.Packages)
		if t.Kubernetes != "" {
			t.About = strings.TrimPrefix(t.About+"; download Kubernetes "+t.Kubernetes, "; ")
		}
		if t.Kubelet != "" {
			t.About = strings.TrimPrefix(t.About+"; download kubelet "+t.Kubelet, "; ")
		}
		if t.About != "" {
			installs.Tasks = append(installs.Tasks, t)
		}
		if !isNode {
			continue
		}
		missing := p.missingImages(m.Name)
		if len(missing) > 0 {
			imports.Tasks = append(imports.Tasks, Task{Machine: m.Name, Action: Import, Images: missing, About: "import the images"})
		}
	}
	p.add(installs)
	p.add(imports)
}

// missingImages returns the archives that a node has yet to import, and refuses those that it could not.
func (p *planner) missingImages(node string) (missing []File) {
	f := p.Machines[node]
	for _, archive := range p.Images {
		if slices.Contains(f.Imported, archive.SHA256) {
			continue
		}
		if err := archive.Check(f.Arch); err != nil {
			p.refuse(node, exitcode.HintOf(err), "--images %w", err)
		}
		missing = append(missing, archive.File)
	}
	return missing
}

// need returns the package that a new machine must install; has says that it has the programs.
func (p *planner) need(m config.Machine, name string, has bool, limit string) []Package {
	f := p.Machines[m.Name]
	if has {
		return p.Packages.update(name, f, limit)
	}
	pkg, found := p.Packages.newest(name, f, limit)
	switch {
	case f.Format == "":
		p.refuse(m.Name, "unpack the .tar.gz there (docs/install.md)", "it lacks %s, and has neither apt nor dnf", name)
	case !found:
		p.refuse(m.Name, "--packages DIR with that file, as make packages writes it; or install it there",
			"it lacks %s, and there is no .%s of it for %s to upload", strings.TrimSuffix(name+" up to "+limit, " up to "), f.Format, f.Arch)
	default:
		return []Package{pkg}
	}
	return nil
}

func describe(packages []Package) string {
	var words []string
	for _, pkg := range packages {
		words = append(words, pkg.Name+" "+pkg.Version)
	}
	if len(words) == 0 {
		return ""
	}
	return "install " + strings.Join(words, ", ")
}
