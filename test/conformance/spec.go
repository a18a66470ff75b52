package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// spec is one test of the suite.
type spec struct{ Name string }

// serial reports whether the spec needs the cluster for itself. Only its name says so in Ginkgo's JSON.
func (s spec) serial() bool { return strings.Contains(s.Name, "[Serial]") }

// round is one pass over some of the specs.
type round struct {
	name, title string
	specs       *regexp.Regexp
	powerCuts   bool
}

var (
	calm      = round{name: "calm", title: "all specs", specs: regexp.MustCompile(``)}
	powerCuts = round{
		name: "power-cuts", title: "network, DNS and API machinery, while a master loses power every minute",
		specs: regexp.MustCompile(`^\[sig-(network|api-machinery)\]`), powerCuts: true,
	}
)

func (r round) has(s spec) bool { return r.specs.MatchString(s.Name) }

// outcome is what Ginkgo's JSON report says about a spec, or about a step before or after all specs.
type outcome struct {
	ContainerHierarchyTexts    []string
	LeafNodeType, LeafNodeText string
	State                      string
	Failure                    struct{ Message string }
	CapturedGinkgoWriterOutput string
}

func (o outcome) isSpec() bool { return o.LeafNodeType == "It" }

// name returns the text that Ginkgo's focus matches.
func (o outcome) name() string {
	return strings.Join(slices.DeleteFunc(append(slices.Clone(o.ContainerHierarchyTexts), o.LeafNodeText), func(s string) bool { return s == "" }), " ")
}

// parseReport returns the outcomes of the specs that were selected, and of the steps around them.
func parseReport(data []byte) ([]outcome, error) {
	var suites []struct{ SpecReports []outcome }
	if err := json.Unmarshal(data, &suites); err != nil {
		return nil, fmt.Errorf("read Ginkgo's report: %w", err)
	}
	if len(suites) != 1 {
		return nil, fmt.Errorf("read Ginkgo's report: %d suites, want one", len(suites))
	}
	// A spec that skips itself says why.
	return slices.DeleteFunc(suites[0].SpecReports, func(o outcome) bool { return o.State == "skipped" && o.Failure.Message == "" }), nil
}

// focus returns the flag that selects exactly these specs.
func focus(specs []spec) string {
	var names []string
	for _, s := range specs {
		names = append(names, regexp.QuoteMeta(s.Name))
	}
	return "-ginkgo.focus=^Kubernetes e2e suite (" + strings.Join(names, "|") + ")$"
}

// list asks the suite for its conformance specs.
func list(ctx context.Context, program string) ([]spec, error) {
	dir, err := os.MkdirTemp("", "hactl-conformance-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	report := filepath.Join(dir, "report.json")
	cmd := exec.CommandContext(ctx, program, "-ginkgo.dry-run", "-ginkgo.label-filter=Conformance", "-ginkgo.json-report="+report)
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("list the specs: %w\n%s", err, out)
	}
	data, err := os.ReadFile(report)
	if err != nil {
		return nil, err
	}
	outcomes, err := parseReport(data)
	var specs []spec
	for _, o := range outcomes {
		if o.isSpec() {
			specs = append(specs, spec{o.name()})
		}
	}
	if err == nil && len(specs) == 0 {
		err = errors.New("the suite lists no conformance specs")
	}
	slices.SortFunc(specs, func(a, b spec) int { return strings.Compare(a.Name, b.Name) })
	return specs, err
}
