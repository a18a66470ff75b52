//go:build e2e

package nodefailover

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// scenario is a small cluster whose first node falls silent. Each pod asks for one processor.
type scenario struct {
	spare     []int // the free processors of each node
	workloads []workload
	quota     int // for how many further pods the namespace's quota has room; negative: there is none

	lasts    int    // seconds
	reboots  bool   // the node's pods are not ready when the masters hear it again
	handover int    // another master acts from this second on
	change   change // happens to the first workload, 20 s into the break
}

type change string

const (
	scaleUp   change = "its autoscaler adds a pod"
	scaleDown change = "its autoscaler takes a pod away"
	rollout   change = "it gets a new image"
)

// workload is a Deployment.
type workload struct {
	on                           []int // the nodes of its pods
	class, toleration, placement string
	budget                       string
	startup                      int // seconds
}

var priorities = map[string]int{"low": -10, "": 0, "high": 1000, "polite": 1000} // the last one never preempts

var tolerations = map[string]string{
	"":           "",
	"NoSchedule": "{operator: Exists, effect: NoSchedule}",
	"everything": "{operator: Exists}",
	"the mark":   "{key: hactl/silent, operator: Exists}",
	"15 s":       "{key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 15}",
}

const (
	ownReplicas = "topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: SELF}}"
	firstApp    = "topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: w0}}"
	preferred   = "{weight: 100, podAffinityTerm: {" + ownReplicas + "}}"
	spread      = "topologySpreadConstraints: [{maxSkew: 1, whenUnsatisfiable: DoNotSchedule, " + ownReplicas
)

var placements = map[string]string{
	"":                  "",
	"apart":             "affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{" + ownReplicas + "}]}},",
	"rather apart":      "affinity: {podAntiAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [" + preferred + "]}},",
	"spread":            spread + "}],",
	"spread if heard":   spread + ", nodeTaintsPolicy: Honor, matchLabelKeys: [pod-template-hash]}],",
	"away from another": "affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{" + firstApp + "}]}},",
	"beside another":    "affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{" + firstApp + "}]}},",
	"host port":         "",
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// Each scenario leaves most features out. With all of them at once, one would nearly always hide the fault of another.
func draw(seed uint64) scenario {
	r := rand.New(rand.NewPCG(seed, 0))
	s := scenario{
		quota: pick(r, -1, -1, -1, -1, -1, -1, 0, 1), lasts: pick(r, 5, 15, 25, 25, 25, 25, 40, 40, 60, 120, 400),
		reboots: r.IntN(6) == 0, handover: pick(r, 0, 0, 17, 30),
	}
	s.spare = pick(r, []int{8, 8, 8}, []int{8, 8, 8, 8}, []int{0, 0, 8}, []int{0, 0, 2}, []int{0, 0, 0, 8}, []int{0, 1, 2, 8})
	r.Shuffle(len(s.spare), func(i, j int) { s.spare[i], s.spare[j] = s.spare[j], s.spare[i] })
	classes := pick(r, []string{""}, []string{"", "high"}, []string{"", "high"}, []string{"low", "", "high", "polite"})
	toleration := pick(r, "", "", "", "", "NoSchedule", "NoSchedule", "everything", "the mark", "15 s")
	placement := pick(r, "", "apart", "apart", "apart", "rather apart", "spread", "spread if heard")
	rare, startup := pick(r, "", "", "", "away from another", "beside another", "host port"), pick(r, 0, 0, 0, 20, 90)
	for i := range 3 + r.IntN(3) {
		w := workload{
			class: pick(r, classes...), toleration: pick(r, "", toleration), placement: pick(r, "", placement, placement),
			budget: pick(r, "", "", "maxUnavailable: 1", "minAvailable: 1", "minAvailable: 50%"), startup: pick(r, 0, startup),
		}
		other := func() int { return 1 + r.IntN(len(s.spare)-1) }
		a, b := other(), other()
		w.on = pick(r, []int{0}, []int{a}, []int{0, a}, []int{0, a}, []int{a, b}, []int{0, 0, a}, []int{0, a, a}, []int{0, a, b})
		if w.placement == "apart" {
			w.on = slices.Compact(w.on)
		}
		if i == 1 && rare != "" {
			w.placement, w.on = rare, w.on[:1]
		}
		s.workloads = append(s.workloads, w)
	}
	// A new pod that can preempt, or that needs a certain node, would make the two clusters differ by chance.
	if first := s.workloads[0]; s.lasts > changeAt && s.lasts < s.evictionsBegin() && first.placement == "" && !s.outranksAny(first) {
		s.change = pick(r, "", "", scaleUp, rollout, scaleDown)
		if s.change == scaleDown && len(first.on) == 1 {
			s.change = scaleUp
		}
	}
	return s
}

// Kubernetes' timers and the scenario's, in seconds.
const (
	releasedBy    = 14
	changeAt      = 20
	unreachableAt = 50
)

// evictionsBegin returns when Kubernetes itself may begin to delete pods.
func (s scenario) evictionsBegin() int {
	if slices.ContainsFunc(s.workloads, func(w workload) bool { return w.toleration == "15 s" }) {
		return unreachableAt + 15
	}
	return unreachableAt + 300
}

func (s scenario) outranksAny(w workload) bool {
	return w.class != "polite" && slices.ContainsFunc(s.workloads, func(other workload) bool { return priorities[other.class] < priorities[w.class] })
}

// ordinary reports whether a workload must get its replacements at once.
func (s scenario) ordinary(w workload) bool {
	return w.toleration == "" && !s.outranksAny(w) && slices.Contains([]string{"", "apart", "rather apart", "spread", "spread if heard"}, w.placement)
}

func (w workload) podsOn(node int) (count int) {
	for _, n := range w.on {
		if n == node {
			count++
		}
	}
	return count
}

func (w workload) manifest(name, cluster string) string {
	port := ""
	if w.placement == "host port" {
		port = "ports: [{containerPort: 80, hostPort: 80}],"
	}
	return fmt.Sprintf(`{metadata: {name: %[1]s}, spec: {replicas: %[2]d, revisionHistoryLimit: 0, selector: {matchLabels: {app: %[1]s}},
		template: {metadata: {labels: {app: %[1]s}}, spec: {nodeSelector: {open: %[3]s}, priorityClassName: %[4]q, tolerations: [%[5]s], %[6]s
		containers: [{name: c, image: none, %[7]s resources: {requests: {cpu: 1}}}]}}}}`,
		name, len(w.on), cluster, w.class, tolerations[w.toleration], strings.ReplaceAll(placements[w.placement], "SELF", name), port)
}
