package converge

import (
	"context"
	"fmt"
	"strings"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/steps"
)

// Note adds a step that a dry run would take to the result, and prints the step.
func (m *Master) Note(step, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	m.Result.Steps = append(m.Result.Steps, steps.Result{Name: step, Note: text})
	fmt.Fprintf(m.Progress, "%s: %s\n", step, text)
}

// Preview says what InstallSteps and StartSteps would do, and changes nothing. member is what the caller would do.
func (m *Master) Preview(ctx context.Context, member steps.Result) error {
	m.Note(journal.StepConfig, "cluster %s, this is %s at %s", m.Cluster.Name, m.Self.Name, m.Self.Address)
	if !ondisk.Same(m.File, m.Layout.ConfigFile()) {
		m.Note(journal.StepConfig, "install %s as %s", m.File, m.Layout.ConfigFile())
	}
	if err := m.Check(ctx, nil); err != nil {
		return err
	}
	m.Note(member.Name, "%s", member.Note)
	want, _, err := m.unitFiles(ctx)
	if err != nil {
		return err
	}
	changed, err := m.Host.Outdated(want)
	if err != nil {
		return err
	}
	if len(changed) > 0 {
		m.Note(journal.StepUnits, "write %s", strings.Join(changed, ", "))
	}
	m.Note(journal.StepStart, "enable and start what is not running")
	if disabled, err := m.previewDisables(ctx); err != nil {
		m.Note(journal.StepServe, "whether add-ons would be disabled is not known: %v", err)
	} else if len(disabled) > 0 {
		m.Note(journal.StepServe, "disable running add-ons, and delete their objects: %s", steps.List(disabled))
	}
	if m.Node != nil && m.Cluster.MastersAreNodes() {
		m.Note(journal.StepNode, "make this master a %s node, and give its control plane priority over pods", m.Cluster.MastersAsNodes)
	}
	if m.Node != nil && m.Cluster.StaticPods() {
		m.Note(journal.StepNode, "run Kubernetes' components as static pods")
	}
	return nil
}
