package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// table returns the results as Markdown.
func table(kubernetes string, specs []spec, rec *record) string {
	var counts, details strings.Builder
	commits := map[string]bool{}
	for _, r := range []round{calm, powerCuts} {
		var passed, repeated, failed, impossible, open int
		for _, s := range specs {
			if !r.has(s) {
				continue
			}
			detail := func(result, why string) {
				fmt.Fprintf(&details, "| %s | %s | %s | %s |\n", r.name, result, cell(s.Name), why)
			}
			all := rec.history(r, s)
			failures := slices.DeleteFunc(slices.Clone(all), func(v verdict) bool { return v.Failure == "" })
			why := ""
			if len(failures) > 0 {
				last := failures[len(failures)-1]
				why = fmt.Sprintf("%.200s (%s)", cell(last.Failure), last.Log)
			}
			switch {
			case r.obstacle(s) != "":
				impossible++
				detail("could not run", r.obstacle(s))
				continue
			case len(all) == 0:
				open++
				continue
			case !rec.passed(r, s):
				failed++
				detail("failed", why)
			case len(failures) > 0:
				repeated++
				detail("passed after a failure", why)
			default:
				passed++
			}
			commits[all[len(all)-1].Hactl] = true
		}
		fmt.Fprintf(&counts, "| %s: %s | %d | %d | %d | %d | %d |\n", r.name, r.title, passed, repeated, failed, impossible, open)
	}
	text := fmt.Sprintf("Kubernetes %s, hactl %s\n\n", kubernetes, strings.Join(slices.Sorted(maps.Keys(commits)), ", ")) +
		"| round | passed | passed after a failure | failed | could not run here | not run yet |\n|---|---|---|---|---|---|\n" + counts.String()
	if details.Len() > 0 {
		text += "\n| round | result | spec | reason |\n|---|---|---|---|\n" + details.String()
	}
	return text
}

// cell returns text on one line, as the content of a table's cell.
func cell(text string) string {
	return strings.ReplaceAll(strings.Join(strings.Fields(text), " "), "|", `\|`)
}
