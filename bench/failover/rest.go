package main

import (
	"context"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/hactl/hactl/test/hosts"
)

// restWindows is how many samples a cluster at rest gives.
const restWindows = 5

// cost is what a machine or one of its units uses: CPU seconds and bytes a second, and bytes of memory.
type cost struct{ CPU, Memory, Written, Sent float64 }

// costs has a machine's cost by unit, and its total as hosts.WholeHost.
type costs map[string]cost

// add adds a share of what a host has used between two readings.
func (all costs) add(before, after map[string]hosts.Usage, window time.Duration, share float64) {
	rate := func(from, to float64) float64 { return share * max(0, to-from) / window.Seconds() } // a restarted unit counts anew
	for unit, now := range after {
		c, old := all[unit], before[unit]
		c.CPU += rate(old.CPU.Seconds(), now.CPU.Seconds())
		c.Memory += share * float64(now.Memory)
		c.Written += rate(float64(old.Written), float64(now.Written))
		c.Sent += rate(float64(old.Sent), float64(now.Sent))
		all[unit] = c
	}
}

func roles() []string { return []string{"master", "worker"} }

// rest lets the cluster settle, and returns a sample for each window. No client runs meanwhile.
func (p *plane) rest(ctx context.Context) (got samples, err error) {
	pause(ctx, p.settleFor)
	syscall.Sync() // what the start has left in the page cache
	began := time.Now()
	before, err := p.usage(ctx)
	if err != nil {
		return nil, err
	}
	for range restWindows {
		pause(ctx, time.Until(began.Add(p.window)))
		ended := time.Now()
		after, err := p.usage(ctx)
		if err != nil {
			return nil, err
		}
		ofMaster, ofWorker := costs{}, costs{}
		for _, name := range p.Masters {
			ofMaster.add(before[name], after[name], ended.Sub(began), 1/float64(len(p.Masters)))
		}
		ofWorker.add(before[worker], after[worker], ended.Sub(began), 1)
		got = append(got, sample{Failure: atRest, Time: began, Rest: map[string]costs{"master": ofMaster, "worker": ofWorker}})
		before, began = after, ended
	}
	return got, context.Cause(ctx)
}

// usage returns each host's usage by unit. The masters are charged with all writes to the disk, which all hosts share.
func (p *plane) usage(ctx context.Context) (map[string]map[string]hosts.Usage, error) {
	all := map[string]map[string]hosts.Usage{}
	for _, h := range p.Hosts() {
		units, err := h.Usage(ctx)
		if err != nil {
			return nil, fmt.Errorf("usage of %s: %w", h.Name(), err)
		}
		all[h.Name()] = units
	}
	written, err := p.DiskWritten()
	for _, name := range p.Masters {
		total := all[name][hosts.WholeHost]
		total.Written = written / uint64(len(p.Masters))
		all[name][hosts.WholeHost] = total
	}
	return all, err
}

func costColumns() []string {
	return []string{"CPU, % of a core", "memory, MiB", "written, GB/day", "sent, GB/day"}
}

// meanCost returns the cells for costColumns. A median would leave out work that is done once a minute.
func (all samples) meanCost(role, unit string) []string {
	var sum cost
	for _, s := range all {
		c := s.Rest[role][unit]
		sum = cost{sum.CPU + c.CPU, sum.Memory + c.Memory, sum.Written + c.Written, sum.Sent + c.Sent}
	}
	const gbPerDay = 86400 / 1e9
	n, sent := float64(len(all)), ""
	if unit == hosts.WholeHost {
		sent = fmt.Sprintf("%.2f", sum.Sent/n*gbPerDay)
	}
	return []string{fmt.Sprintf("%.1f", sum.CPU/n*100), fmt.Sprintf("%.0f", sum.Memory/n/(1<<20)), fmt.Sprintf("%.2f", sum.Written/n*gbPerDay), sent}
}

// restTable returns the machines' costs, with an empty line after it; nothing if they were not measured.
func restTable(all samples, withUnits bool) string {
	var t string
	for _, role := range roles() {
		for _, stack := range stacks() {
			windows := all.of(stack, atRest)
			if len(windows) == 0 {
				continue
			}
			t += tableLine(append([]string{role + ", " + stack}, windows.meanCost(role, hosts.WholeHost)...)...)
			if !withUnits {
				continue
			}
			for _, unit := range windows.units(role) {
				t += tableLine(append([]string{"– `" + unit + "`"}, windows.meanCost(role, unit)...)...)
			}
		}
	}
	if t == "" {
		return ""
	}
	return tableHead(append([]string{"at rest"}, costColumns()...)...) + t + "\n"
}

func (all samples) units(role string) (names []string) {
	for _, s := range all {
		for unit := range s.Rest[role] {
			names = append(names, unit)
		}
	}
	slices.Sort(names)
	return without(slices.Compact(names), hosts.WholeHost)
}
