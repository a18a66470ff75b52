package dev

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/ops/journal"
)

// generations returns the generation of the cluster to which each master's member belongs.
// Masters that were never members are missing.
func (f *Directory) generations() (map[string]etcddata.Generation, error) {
	all := map[string]etcddata.Generation{}
	for _, name := range f.MasterNames() {
		g, err := etcddata.ReadGeneration(f.Layout(name).State())
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		all[name] = g
	}
	return all, nil
}

// hasIntent reports whether a master is, or may become, an etcd member.
func (f *Directory) hasIntent(name string) bool {
	_, err := etcddata.ReadIntent(f.Layout(name).State())
	return !errors.Is(err, fs.ErrNotExist)
}

// hasCluster reports whether the directory has a cluster.
func (f *Directory) hasCluster() bool { return slices.ContainsFunc(f.MasterNames(), f.hasIntent) }

// interrupted reports whether bootstrap or restore has begun on a master, and not finished.
func (f *Directory) interrupted(name string) bool {
	last, err := journal.Read(f.Layout(name))
	return err == nil && last.InterruptedAt() != ""
}

// setUps returns the command for each master that cannot simply boot.
func (f *Directory) setUps(who joining) map[string]setUp {
	all, founded := map[string]setUp{}, f.hasCluster()
	for _, name := range f.MasterNames() {
		switch {
		case !founded && !who.restores:
			all[name] = bootstrapMaster
		case slices.Contains(who.joins, name), !f.hasIntent(name):
			all[name] = rejoin
		case f.interrupted(name) && who.to.Cause != etcddata.Recovering: // after a recovery its agent takes over
			all[name] = bootstrapMaster
		}
	}
	return all
}

// joining says which masters have to join which others, because these were restored from a
// backup, or because the masters have lost their files. It is empty if nobody has to.
type joining struct {
	to    etcddata.Generation
	in    []string // masters that are in it already
	joins []string
	// lost are masters that have lost their files, too, but cannot join: the others are no quorum.
	lost []string
	// restores: the first master has yet to restore the cluster that the others join.
	restores bool
}

// whoJoins returns who has to join whom. A master's data is only given up if it is certainly
// of a cluster that the restored one replaced. empty are the masters without any record of what they
// are: if others are members, so were they. They must not create the cluster again, because as the
// members that they were they could outvote those that have the data.
func whoJoins(names, empty []string, all map[string]etcddata.Generation) (joining, error) {
	replaced := func(id string) bool {
		for _, g := range all {
			if slices.Contains(g.Ancestors, id) {
				return true
			}
		}
		return false
	}
	var j joining
	var never, old []string
	for _, name := range names {
		g, member := all[name]
		restored := g.Cause == etcddata.Restoring
		switch {
		case !member:
			never = append(never, name)
		case replaced(g.ClusterID):
			old = append(old, name)
		case len(j.in) == 0 || j.to.ClusterID == g.ClusterID:
			j.in = append(j.in, name)
			if restored || len(j.in) == 1 { // a master that has just joined does not know the cause yet
				j.to = g
			}
		case restored || j.to.Cause == etcddata.Restoring:
			return joining{}, fmt.Errorf("%s (%s) and %s (%s) have data of different clusters", j.in[0], j.to, name, g)
		}
	}
	switch j.to.Cause {
	case etcddata.Restoring:
		j.joins = append(old, never...)
	case etcddata.Recovering:
		j.joins = never // the agents of the old ones let them join
	case etcddata.Founding:
		if len(j.in) >= majority.Of(len(names)) {
			j.joins = empty
		} else {
			j.lost = empty
		}
	}
	return j, nil
}

// joining is whoJoins for this directory. A master that has to join must be one of those in stopped.
func (f *Directory) joining(stopped []string) (joining, error) {
	all, err := f.generations()
	if err != nil {
		return joining{}, err
	}
	var empty []string
	for _, name := range f.MasterNames() {
		if !f.hasIntent(name) && !f.interrupted(name) {
			empty = append(empty, name)
		}
	}
	j, err := whoJoins(f.MasterNames(), empty, all)
	if err != nil {
		return j, exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("choose the one to keep; for the other: %s", f.rejoinHint("MASTER"))
	}
	for _, name := range j.joins {
		if j.to.LeftBy(f.Layout(name).State()) {
			return j, exitcode.Errorf(exitcode.Refused, "%s was rolled back, but %s was not", name, strings.Join(j.in, " and ")).
				WithHint("hactl restore --root %s --put-back DIR, on each; or, to keep the restored cluster: %s",
					plain.Word(filepath.Join(f.Dir, j.in[0])), f.rejoinHint(name))
		}
		if !slices.Contains(stopped, name) {
			return j, exitcode.Errorf(exitcode.Refused, "%s must join the restored cluster, but it runs with its old data", name).
				WithHint("%s; %s", Command(f.Dir, "down"), Command(f.Dir, "up"))
		}
	}
	return j, nil
}

// rejoinHint returns the commands with which a master joins the others as an empty one. They keep its
// old directory.
func (f *Directory) rejoinHint(name string) string {
	dir := filepath.Join(f.Dir, name)
	return fmt.Sprintf("%s; mv %s %s; %s", Command(f.Dir, "down"), plain.Word(dir), plain.Word(dir+".old"), Command(f.Dir, "up"))
}

// checkQuorum refuses if masters have to join others that are no quorum without them: nobody could let
// them in.
func (f *Directory) checkQuorum(stopped []string) error {
	who, err := f.joining(stopped)
	if err != nil || len(who.joins) == 0 {
		return nil //nolint:nilerr // prepare finds the same error, after it has tried to repair the files
	}
	var left []etcddata.DataStatus
	for _, name := range who.in {
		l := f.Layout(name)
		left = append(left, etcddata.ReadDataStatus(l.State(), l.EtcdData()))
	}
	if quorate(left) {
		return nil
	}
	return exitcode.Errorf(exitcode.Refused, "%s: etcd's data is lost, and the cluster cannot work without it", strings.Join(who.joins, ", ")).
		WithHint("%s; %s", Command(f.Dir, "recover"), Command(f.Dir, "up"))
}

// quorate reports whether members with these data can elect a leader, according to the newest of them. If
// none can be read, nobody knows, and they may try.
func quorate(held []etcddata.DataStatus) bool {
	var newest etcddata.DataStatus
	for _, h := range held {
		if h.State == etcddata.DataIntact && h.Newer(newest) {
			newest = h
		}
	}
	n := 0
	for _, h := range held {
		if h.State == etcddata.DataIntact && slices.Contains(newest.Voters, h.MemberID) {
			n++
		}
	}
	return n >= majority.Of(len(newest.Voters)) || newest.Voters == nil
}

// warnOfLostData says immediately if so many members have lost their data that etcd cannot work. Up would
// wait for it until its timeout. A restored or recovered cluster needs only one master's data.
func (f *Directory) warnOfLostData(who joining, progress io.Writer) {
	if who.to.Cause == etcddata.Restoring || who.to.Cause == etcddata.Recovering {
		return
	}
	all := f.MasterNames()
	var lost []string
	for _, name := range all {
		l := f.Layout(name)
		state, _ := etcddata.InspectData(l.State(), l.EtcdData())
		unusable := state == etcddata.DataLost || state == etcddata.DataDamaged
		if unusable && !slices.Contains(who.joins, name) {
			lost = append(lost, name)
		}
	}
	left := len(all) - len(lost)
	if left >= majority.Of(len(all)) {
		return
	}
	next := Command(f.Dir, "recover")
	if left == 0 { // no --purge: the backups and their key may be in the same directory
		next = fmt.Sprintf("%s; hactl restore --name %s --root %s; %s", Command(f.Dir, "down"), all[0], plain.Word(f.Layout(all[0]).Root), Command(f.Dir, "up"))
	}
	fmt.Fprintf(progress, "%s: etcd's data is lost, and the cluster cannot work without it\ntry: Ctrl-C; %s\n", strings.Join(lost, ", "), next)
}
