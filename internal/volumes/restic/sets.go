package restic

import (
	"context"
	"slices"
	"strings"
)

const tagSet, tagWhole = "set:", "whole"

// recentSets is how many of the newest whole sets outlast retention.
const recentSets = 8

// Set returns the name that it shares with other volumes' copies of the same instant; empty: an earlier release has made it.
func (s Snapshot) Set() string {
	for _, tag := range s.Tags {
		if id, found := strings.CutPrefix(tag, tagSet); found {
			return id
		}
	}
	return ""
}

func (s Source) setTags() (tags string) {
	if s.Set != "" {
		tags += "," + tagSet + s.Set
	}
	if s.Whole {
		tags += "," + tagWhole
	}
	return tags
}

// Recent returns the newest complete snapshots, and the newest ones of whole sets, the newest first. While another
// volume of the namespace gets no copies, the last whole set is what a restore needs.
func (r Repository) Recent(ctx context.Context) (recent []Snapshot, _ error) {
	var all []Snapshot
	err := r.query(ctx, &all, "snapshots")
	all = slices.DeleteFunc(all, func(s Snapshot) bool { return !s.complete() })
	slices.SortFunc(all, func(a, b Snapshot) int { return b.Time.Compare(a.Time) })
	wanted := recentSets
	for i, s := range all {
		whole := wanted > 0 && slices.Contains(s.Tags, tagWhole)
		if whole {
			wanted--
		}
		if whole || i < recentSets {
			recent = append(recent, s)
		}
	}
	return recent, err
}

// keepSets returns the flags with which restic forget keeps the sets of Recent.
func (r Repository) keepSets(ctx context.Context) (flags []string, _ error) {
	recent, err := r.Recent(ctx)
	for _, s := range recent {
		if s.Set() != "" {
			flags = append(flags, "--keep-tag", tagSet+s.Set())
		}
	}
	return flags, err
}
