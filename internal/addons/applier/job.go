package applier

import (
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/addons"
)

// ttlField makes Kubernetes delete a Job after its end, and with it the result. So a Job gets it only once the
// inventory says that it has succeeded. One that has failed stays, with its logs, and runs again if it is deleted.
const ttlField = "ttlSecondsAfterFinished"

func hasTTL(job *unstructured.Unstructured) bool {
	_, found, _ := unstructured.NestedInt64(job.Object, "spec", ttlField)
	return found
}

func (it *item) expires() bool { return it.Kind == "Job" && hasTTL(it.want) }

// disposable reports whether Kubernetes or Helm would have deleted the item before its next version comes.
func (it *item) disposable() bool {
	runsOnce := it.Kind == "Job" || it.Kind == "Pod"
	isHook := runsOnce && it.want.GetAnnotations()["helm.sh/hook"] != ""
	return it.expires() || isHook
}

// holdsBackTTL reports whether the item is applied without its ttlField. Other policies could not add it later.
func (p *pass) holdsBackTTL(it *item) bool {
	gotTTL := it.live != nil && hasTTL(it.live)
	return it.expires() && p.Policy == addons.Managed && !p.started(it) && !gotTTL
}

// finished reports whether the item is a Job that Kubernetes has deleted after its end, as it asks.
func (p *pass) finished(it *item) bool {
	return it.expires() && it.live == nil && p.started(it)
}

func (p *pass) started(it *item) bool {
	generation, noted := p.inventory.Started[it.String()]
	return noted && generation == p.Generation
}

// noteStart adds an expiring Job to the inventory before it can vanish, so that it runs once in a generation. It
// reports whether the inventory has changed.
func (p *pass) noteStart(it *item) bool {
	complete := it.live != nil && condition(it.live, "Complete")
	switch {
	case it.err != nil || !it.expires() || p.started(it) || p.Policy == addons.LeaveAlone || it.terminating():
		return false
	case p.holdsBackTTL(it) && !complete:
		return false
	}
	started := map[string]int64{it.String(): p.Generation}
	for job, generation := range p.inventory.Started {
		if generation == p.Generation {
			started[job] = generation
		}
	}
	p.inventory.Started = started
	delete(p.verified, it.Ref) // the next pass adds its ttlField
	return true
}
