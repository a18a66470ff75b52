package postgres

import (
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/test/must"
)

// The operator's isolation check must end within the lease, so the two are only shortened together.
func TestTheShortLeaseIsOnlyAnOffer(t *testing.T) {
	example := must.ReadFile(t, "../../examples/postgres/database.yaml")
	for text, short := range map[string]bool{example: false, WithShortLease(example): true, WithDefaultTimers(WithShortLease(example)): false} {
		var cluster struct {
			Spec struct {
				PrimaryLease map[string]int
				Probes       struct {
					Liveness struct{ IsolationCheck map[string]int }
				}
			}
		}
		must.Do(t, yaml.Unmarshal([]byte(text), &cluster))
		if spec := cluster.Spec; (spec.PrimaryLease != nil) != short || (spec.Probes.Liveness.IsolationCheck != nil) != short {
			t.Errorf("the timers are %+v in:\n%s", spec, text)
		}
	}
}
