package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
)

func TestAnOutageEndsWithItsLastFailedRequest(t *testing.T) {
	began := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	// A request is sent each second, from two seconds before the failure; x marks one that fails.
	for results, want := range map[string]outage{
		"x..........":  {},
		"...x.x......": {figure{3, false}, figure{2, false}, "1.0 3.0 timeout"},
		"...x.x...":    {figure{3, true}, figure{2, true}, "1.0 3.0 timeout"},
		"...xxxxxxxx":  {figure{8, true}, figure{8, true}, "1.0 2.0 3.0 4.0 5.0 6.0 7.0 8.0 timeout"},
	} {
		var v visits
		for i, r := range results {
			v.note(began.Add(time.Duration(i-2)*time.Second), map[rune]error{'x': errors.New("timeout")}[r])
		}
		if got := v.noticed(began); got != want {
			t.Errorf("%s: %v, want %v", results, got, want)
		}
	}
}

func TestEachAlarmCountsOnce(t *testing.T) {
	var a alarms
	for _, change := range []string{"a gpu", "a hactl/silent", "a node.kubernetes.io/unreachable", "b node.kubernetes.io/not-ready", "a gpu", "a hactl/silent"} {
		node, taint, _ := strings.Cut(change, " ")
		a.changed("MODIFIED", &corev1.Node{Name: node, Spec: corev1.NodeSpec{Taints: []corev1.Taint{{Key: taint}}}})
	}
	if a.count != 3 {
		t.Errorf("%d alarms, want 3", a.count)
	}
}

func TestTheRecordBeginsWithTheApplication(t *testing.T) {
	all := append(some(ours, powerCut, 1, figure{}, 0),
		sample{Stack: ours, Failure: nodeLost, App: appNoticed{Stateful: figure{14, false}}},
		sample{Stack: guide, Failure: nodeLost, App: appNoticed{Stateful: figure{75, true}}},
		sample{Stack: tuned, Failure: nodesPressed, App: appNoticed{FalseAlarms: figure{Value: 2}}})
	before, _, _ := strings.Cut(record(all), "| goal |")
	for _, want := range []string{
		"| until the StatefulSet's pod runs | 14 s | at least 75 s | not measured | not judged", "| " + nodesPressed + " | false alarms | not measured | not measured | 2 |",
	} {
		if !strings.Contains(before, want) {
			t.Errorf("%q is not in\n%s", want, before)
		}
	}
	if got := record(all[:1]); strings.Contains(got, "StatefulSet") {
		t.Errorf("it has rows that were not measured:\n%s", got)
	}
}

func TestOnlyTheApplicationsTunedStackHasShortNodeTimers(t *testing.T) {
	for _, name := range []string{guide, tuned} {
		for _, app := range []bool{false, true} {
			p := planeOf(t, name)
			p.workload = map[bool]workload{false: noWorkload, true: applications}[app]
			files, script, err := stock{p}.files("m2")
			for _, timer := range []string{"--node-monitor-grace-period", "--default-unreachable-toleration-seconds", "nodeLeaseDurationSeconds"} {
				if want := app && name == tuned; err != nil || strings.Contains(fmt.Sprint(files, script), timer) != want {
					t.Errorf("%s, application %v: has %s: %v (%v)", name, app, timer, !want, err)
				}
			}
		}
	}
}
