package failover

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/config"
)

// This file plays Kubernetes around the rules, a second at a time, with its default timers.
const (
	notReadyAfter = 50 * second
	evictedAfter  = 350 * second
	reportsWithin = 10 * second
)

// fault befalls n1, one of three masters that are nodes, from time 0.
type fault struct {
	name         string
	lasts        time.Duration
	off, orderly bool
	allWorkers   bool // instead, tainted masters lose both workers, which clients still reach
}

type mutant struct {
	classify                                      func(*Pod)
	deletesFirst, anyStrategy, onePool, noRestore bool
}

// outcome is what a workload's owner notices.
type outcome struct {
	outage                    time.Duration
	failed, twoWriters, empty bool
	fenced                    bool // a stop that the manual announces
}

type application struct {
	workload
	outcome
	template *corev1.Pod
	pods     []*replica
}

type replica struct {
	Pod
	started                time.Duration
	runs, mounted          bool // on its machine
	ready, deleted, forced bool // in the API
}

type simulation struct {
	fault
	mutant
	level, stage config.FailoverLevel
	now          time.Duration
	pools        map[string]Pool
	workers      []string
	apps         []*application
	watch        Watch
	promise      Promise
	guard        Guard // n1's
	fed          time.Duration
	outOfService bool
}

func simulate(t *testing.T, set []workload, f fault, level config.FailoverLevel, m mutant) (all []outcome) {
	s := &simulation{fault: f, mutant: m, level: level, workers: []string{"n1", "n2", "n3"}, pools: map[string]Pool{"n1": Workers, "n2": Workers, "n3": Workers}}
	if f.allWorkers {
		s.workers = s.workers[:2]
		for _, name := range []string{"n3", "n4", "n5"} {
			s.pools[name] = map[bool]Pool{false: TaintedMasters, true: Workers}[m.onePool]
		}
	}
	var ring []Witness
	for name, pool := range s.pools {
		if pool == Workers {
			ring = append(ring, Witness{name, name})
		}
	}
	s.promise = NewRing(ring).Terms("n1", []Witness{{Address: "master"}})
	s.promise.Seconds = int((Lease + Reset).Seconds())
	for _, w := range set {
		a := &application{workload: w, template: podOf(t, w.controller, w.spec)}
		a.replicas, a.template.Labels = max(w.replicas, 1), map[string]string{appsv1.DefaultDeploymentUniqueLabelKey: "1"}
		for i := range int(a.replicas) {
			p := s.create(a)
			p.Spec.NodeName, p.started, p.runs, p.mounted, p.ready = s.workers[i%len(s.workers)], -time.Hour, true, true, true
		}
		s.apps, s.promise.Reset = append(s.apps, a), s.promise.Reset || a.pods[0].NeedsReset()
	}
	if level == config.FailoverFence && !f.orderly {
		s.guard = Guard{Promises: []Promise{s.promise}, Until: Lease}
	}
	for ; s.now < f.lasts+100*second; s.now += second {
		s.machine()
		s.masters()
		for _, a := range s.apps {
			s.controller(a)
			s.kubelets(a)
			s.judge(a)
		}
	}
	for _, a := range s.apps {
		all = append(all, a.outcome)
	}
	return all
}

func (s *simulation) silent(node string) bool {
	return s.now < s.lasts && (node == "n1" || s.allWorkers && node == "n2")
}

func (s *simulation) create(a *application) *replica {
	p := &replica{Pod: Classify(a.template.DeepCopy(), volumes)}
	p.UID, p.Spec.NodeName = types.UID(fmt.Sprint(len(a.pods))), ""
	if s.classify != nil {
		s.classify(&p.Pod)
	}
	a.pods = append(a.pods, p)
	return p
}

func (s *simulation) onN1(yield func(*application, *replica) bool) {
	for _, a := range s.apps {
		for _, p := range a.pods {
			if p.Spec.NodeName == "n1" && !yield(a, p) {
				return
			}
		}
	}
}

// machine is n1 with its fencer and its watchdog.
func (s *simulation) machine() {
	if !s.silent("n1") {
		return
	}
	if s.allWorkers {
		s.guard.Vouched(Witness{"n2", "n2"}, s.now, s.now)
	}
	if s.guard.Feeds(true, s.now) {
		s.fed = s.now
	}
	down := s.off || s.now-s.fed >= Reset
	for a, p := range s.onN1 {
		if down || s.guard.Fenced && p.Kind == Exclusive {
			p.runs, p.mounted, a.failed = false, p.mounted && !down, a.controller == job
			a.fenced = !s.off && (down || a.controller == statefulSet || a.singleWriter)
		}
	}
}

func (s *simulation) masters() {
	if !s.silent("n1") {
		for a, p := range s.onN1 {
			p.ready = p.ready || s.stage != config.FailoverOff && p.runs && s.now < notReadyAfter && !s.noRestore
			if Released(p.Pod.Pod) && s.admitted(a) {
				p.Pod.Pod = Readopt(p.Pod.Pod)
			}
		}
		s.stage, s.outOfService = config.FailoverOff, false
		return
	}
	h, now := Hearing{Silent: map[string]time.Duration{}}, time.Unix(1e9, 0).Add(s.now)
	for name := range s.pools {
		if s.silent(name) && s.now > second {
			h.Silent[name] = s.now
		}
	}
	v := Tally([]Hearing{h, h}, 3, s.pools, nil)["n1"]
	s.watch.Saw(v, 0, time.Time{}, now)
	s.stage = Case{Verdict: v, Stage: s.stage, Watch: s.watch}.Target(s.level, now)
	fenced := s.stage == config.FailoverFence && s.guard.Fenced && s.now >= s.promise.Wait()
	absence := Absence{Silence: s.watch.Silence(v, now), Fenced: fenced, Off: fenced && s.promise.Reset}
	s.outOfService = absence.Off
	for a, p := range s.onN1 {
		s.outOfService = s.outOfService && !p.BlocksOutOfService()
		if s.stage >= config.FailoverTraffic && p.ready {
			p.ready = LastEndpoints(a.endpoints(), s.silent)[p.UID]
		}
		strategy := appsv1.DeploymentStrategy{Type: cmp.Or(a.strategy, appsv1.RollingUpdateDeploymentStrategyType)}
		switch {
		case s.stage < config.FailoverEvict || p.deleted:
		case Released(p.Pod.Pod):
			p.deleted = s.deletesFirst || Replaced(&appsv1.ReplicaSet{Spec: appsv1.ReplicaSetSpec{Replicas: &a.replicas}}, a.objects(), s.silent, now)
		case absence.Obstacle(p.Pod) != "":
		case p.Kind == Exclusive:
			p.deleted, p.forced = true, true
		case (s.anyStrategy || surges(&appsv1.Deployment{Spec: appsv1.DeploymentSpec{Strategy: strategy}})) && s.schedule(p) != "" && s.admitted(a):
			p.Pod.Pod = Release(p.Pod.Pod, web)
		}
	}
}

// counted returns the pods that the controller counts.
func (a *application) counted() []*replica {
	return slices.DeleteFunc(slices.Clone(a.pods), func(p *replica) bool {
		return p.forced || p.deleted && a.controller == replicaSet || Released(p.Pod.Pod)
	})
}

func (a *application) objects() (pods []corev1.Pod) {
	for _, p := range a.counted() {
		o := *p.Pod.Pod
		if p.ready {
			o.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
		}
		pods = append(pods, o)
	}
	return pods
}

func (a *application) endpoints() []discoveryv1.EndpointSlice {
	var all []discoveryv1.Endpoint
	for _, p := range a.pods {
		if p.ready && !p.deleted {
			all = append(all, discoveryv1.Endpoint{NodeName: &p.Spec.NodeName, TargetRef: &corev1.ObjectReference{UID: p.UID}})
		}
	}
	return []discoveryv1.EndpointSlice{{Endpoints: all}}
}

func (s *simulation) admitted(a *application) bool {
	return a.webhook || !slices.ContainsFunc(s.apps, func(hook *application) bool { return hook.webhook && s.serving(hook) == 0 })
}

func (s *simulation) schedule(p *replica) string {
	for _, name := range s.workers {
		var n corev1.Node
		n.Labels = map[string]string{corev1.LabelHostname: name}
		if !s.silent(name) && Admits(&n, p.Pod.Pod) {
			return name
		}
	}
	return ""
}

func (s *simulation) controller(a *application) {
	for _, p := range a.pods {
		if s.silent(p.Spec.NodeName) {
			p.ready, p.deleted = p.ready && s.now < notReadyAfter, p.deleted || s.now >= evictedAfter
			p.forced = p.forced || p.deleted && s.outOfService
		}
		a.failed = a.failed || p.deleted && a.controller == job
	}
	switch pods := a.counted(); {
	case len(pods) < int(a.replicas) && !a.failed && s.admitted(a):
		s.create(a)
	case len(pods) > int(a.replicas):
		worth := func(p *replica) string {
			return fmt.Sprint(p.runs || p.Spec.NodeName == "n1", p.ready, p.started < 0) // the Surplus is young
		}
		slices.MinFunc(pods, func(p, q *replica) int { return cmp.Compare(worth(p), worth(q)) }).deleted = true
	}
}

func (s *simulation) kubelets(a *application) {
	for _, p := range a.pods {
		if p.Spec.NodeName == "" {
			p.Spec.NodeName = s.schedule(p)
		}
		switch node := p.Spec.NodeName; {
		case node == "" || s.silent(node):
		case p.deleted:
			p.runs, p.mounted, p.ready, p.forced = false, false, false, true
		case !p.runs:
			p.started, p.ready, p.mounted, p.runs = s.now, false, true, node == "n1" || !a.startsOnN1
		case p.started >= 0 || s.now >= s.lasts+reportsWithin:
			p.ready = s.now >= p.started+a.startup
		}
	}
}

func (s *simulation) serving(a *application) (count int) {
	for _, p := range a.pods {
		if p.runs && p.ready && !p.deleted && (s.allWorkers || !s.silent(p.Spec.NodeName)) {
			count++
		}
	}
	return count
}

func (s *simulation) judge(a *application) {
	if s.serving(a) < max(a.budget, 1) {
		a.outage += second
	}
	writers := 0
	for _, p := range a.pods {
		if p.runs && a.singleWriter || p.mounted && a.shared {
			writers++
		}
		a.empty = a.empty || a.localData && p.runs && p.Spec.NodeName != "n1"
	}
	a.twoWriters = a.twoWriters || writers > 1
}
