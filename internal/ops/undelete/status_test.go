package undelete

import (
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/stored"
)

const widgets = "spec: {names: {shortNames: [wd]}, versions: [{name: v2, served: true, subresources: {status: {}}}]}"

// operated is a database whose operator has loaded a dump once.
const operated = `namespaces/kube-system v1 Namespace -
namespaces/shop v1 Namespace -
apiextensions.k8s.io/customresourcedefinitions/widgets.example.com apiextensions.k8s.io/v1 CustomResourceDefinition - ` + widgets + `
example.com/widgets/shop/w example.com/v2 Widget - status: {loaded: true, observedGeneration: 7, conditions: [{observedGeneration: 1}]}
persistentvolumes/pv v1 PersistentVolume - ` + retained + `
persistentvolumeclaims/shop/data v1 PersistentVolumeClaim w spec: {volumeName: pv}
services/specs/shop/rw v1 Service w
jobs/shop/load batch/v1 Job w spec: {ttlSecondsAfterFinished: 60}, status: {active: 1, conditions: [{type: Complete, status: "True"}]}`

const load = "/apis/batch/v1/namespaces/shop/jobs/load"

// operate looks at the cluster after each write, like controllers that win every race.
func (c *cluster) operate(t *testing.T) {
	c.after = func(write string) {
		done := strings.Contains(c.field(load, "status"), "Complete")
		if c.objects[widget] != nil && (c.field(widget, "status", "loaded") != "true" || !done) {
			t.Errorf("after %s, the operator loads the dump again:\n%s", write, c)
		}
		if done && c.field(load, "spec", "ttlSecondsAfterFinished") != "<nil>" {
			t.Errorf("after %s, the Job expires", write)
		}
		if c.objects[load] != nil && !done && c.field(load, "spec", "suspend") != "true" {
			t.Errorf("after %s, the Job runs", write)
		}
	}
}

func TestAnOperatorNeverSeesANewRequest(t *testing.T) {
	c := afterDeletion(t)
	c.put(t, definition, "metadata: {annotations: {a: b}, managedFields: [{manager: helm}]}, "+widgets)
	spec := c.field(definition, "spec")
	c.operate(t)
	p, err := c.undelete(t, operated, "ns/shop")
	want := "POST shop, PATCH pv, POST data, POST rw, POST load, PATCH load, PATCH widgets.example.com, POST w, PATCH w, " +
		"PATCH data, PATCH rw, PATCH load, PATCH w, PATCH widgets.example.com, PATCH widgets.example.com"
	if got := strings.Join(c.writes, ", "); err != nil || got != want || p.Count(Update) != 2 {
		t.Fatalf("%v\ngot  %s\nwant %s", err, got, want)
	}
	for _, f := range [][2]string{
		{c.field(widget, "status"), "map[conditions:[map[observedGeneration:0]] loaded:true observedGeneration:1]"},
		{c.field(load, "status"), "map[conditions:[map[status:True type:SuccessCriteriaMet] map[status:True type:Complete]]]"},
		{c.field(claim, "metadata", "ownerReferences"), "uid:new-w]"},
		{c.field(definition, "spec"), spec},
	} {
		if !strings.Contains(f[0], f[1]) {
			t.Errorf("got %s, want %s", f[0], f[1])
		}
	}
	if strings.Contains(c.String(), "undelet") {
		t.Errorf("it has left a trace:\n%s", c)
	}
}

func TestAnInterruptLeavesNoVersion(t *testing.T) {
	c := afterDeletion(t)
	c.after = func(write string) {
		if write == "PATCH widgets.example.com" {
			c.interrupt()
		}
	}
	if _, err := c.undelete(t, operated, "ns/shop"); err == nil || strings.Contains(c.field(definition), "undelete") {
		t.Errorf("%v\n%s", err, c)
	}
}

func TestTheVersionIsAddedAgainIfAToolRemovesIt(t *testing.T) {
	c := afterDeletion(t)
	c.after = func(write string) {
		if write == "PATCH widgets.example.com" {
			c.put(t, definition, widgets)
			c.operate(t)
		}
	}
	if _, err := c.undelete(t, operated, "ns/shop"); err != nil || c.objects[widget] == nil {
		t.Errorf("%v\n%s", err, c)
	}
}

func TestWhatAnOperatorWouldRepeatIsRefused(t *testing.T) {
	for lacks, k := range map[string]struct {
		lines   string
		without []stored.Selector
	}{
		"its status":            {strings.Replace(operated, "spec: {names", "spec: {conversion: {strategy: Webhook}, names", 1), nil},
		"its finished job/load": {operated, []stored.Selector{{Type: "jobs"}}},
		"its finished pod/seed": {strings.Replace(operated, "status: {loaded", "other: {loaded", 1) + "\npods/shop/seed v1 Pod w status: {phase: Succeeded}", nil},
	} {
		c := afterDeletion(t)
		run := func(without, withoutStatus string) (*Plan, error) {
			return c.undelete(t, k.lines, "ns/shop", func(s *session) {
				s.Without, s.WithoutStatus = append(k.without, stored.Selector{Type: without}), []stored.Selector{{Type: withoutStatus}}
			})
		}
		if _, err := run("other", "other"); exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), lacks) || c.writes != nil {
			t.Errorf("without %s: %v, %v", lacks, c.writes, err)
		}
		_, err := run("other", "wd")
		if err != nil || c.objects[load] != nil || c.field(widget, "status") != "<nil>" || c.field(claim, "metadata", "ownerReferences") != "<nil>" {
			t.Errorf("want no Job, no status, and a claim to adopt: %v\n%s", err, c)
		}
		c = afterDeletion(t)
		if p, err := run("wd", "typo"); err != nil || c.objects[widget] != nil || !slices.Equal(p.Warnings, []string{"typo matches nothing in this plan"}) {
			t.Errorf("left out: %+v, %v", p, err)
		}
	}
}

func TestAStoppedOperatorFindsTheStatus(t *testing.T) {
	lines := strings.Replace(operated, "spec: {names", "spec: {conversion: {strategy: Webhook}, names", 1)
	for _, interruptAt := range []string{"", "POST w"} {
		c := afterDeletion(t)
		run := func(stopped string) error {
			_, err := c.undelete(t, lines, "ns/shop", func(s *session) { s.OperatorStopped = []stored.Selector{{Type: stopped}} })
			return err
		}
		c.after = func(write string) {
			if write == interruptAt {
				c.interrupt()
			}
		}
		if interruptAt != "" && run("wd") == nil {
			t.Fatal("it was not interrupted")
		}
		if err := run("other"); !strings.Contains(exitcode.HintOf(err), "--operator-stopped widgets.example.com; --without ") {
			t.Errorf("for another type: %v", err)
		}
		err := run("wd")
		if err != nil || !strings.Contains(c.field(widget, "status"), "loaded:true observedGeneration:1") || slices.Contains(c.writes, "PATCH widgets.example.com") {
			t.Errorf("interrupted at %q: %v, %v\n%s", interruptAt, err, c.writes, c)
		}
	}
}

func TestAKindThatIsStoredInAnUnservedVersion(t *testing.T) {
	const bundle = "\nclustertrustbundles/ca certificates.k8s.io/v1beta1 ClusterTrustBundle -"
	for line, want := range map[string]string{
		bundle: "certificates.k8s.io/v1", bundle + " removed: true": "missing", "\npodsecuritypolicies/ca policy/v1beta1 PodSecurityPolicy -": "missing",
	} {
		c := afterDeletion(t)
		_, err := c.undelete(t, before+line, strings.Fields(line)[0])
		lost := err != nil && strings.Contains(err.Error(), "cannot come back: it is stored as v1beta1")
		if got := c.field("/apis/certificates.k8s.io/v1/clustertrustbundles/ca", "apiVersion"); got != want || lost != (want == "missing") {
			t.Errorf("%s: %s, %v", line, got, err)
		}
	}
}

func TestAReleaseThatStaysUninstalledIsNamed(t *testing.T) {
	c := afterDeletion(t)
	c.put(t, inShop+"secrets/release", "metadata: {labels: {owner: helm, status: uninstalled, name: web, version: '2'}}")
	p, err := c.undelete(t, before+"\nsecrets/shop/release v1 Secret -", "ns/shop")
	if err != nil || !strings.Contains(strings.Join(p.Warnings, "\n"), "helm rollback -n shop web 2") {
		t.Errorf("%+v, %v", p, err)
	}
}
