package plan

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/hactl/hactl/internal/base/plain"
)

// Context is a context of the administrator, with the CA that its cluster had at the last command.
type Context struct {
	Name, File string
	CA         []byte
}

// refuseOtherCluster refuses masters that run another cluster than a context of the file remembers, as every command
// with that context does.
func (p *planner) refuseOtherCluster() {
	witness := p.lead
	if p.Adopt != "" && len(p.machines) > 0 { // kubeadm's masters have keys, but no role
		witness = cmp.Or(witness, p.machines[0].Name)
	}
	ca := p.Machines[witness].CA
	for _, c := range p.Contexts {
		if p.Backup == nil && len(ca) > 0 && !related(ca, c.CA) {
			p.refuse(witness, fmt.Sprintf("correct the file; if the cluster was created anew: hactl context add --force %s %s", c.Name, plain.Word(c.File)),
				"it has other keys than context %s had at its last command: this is another cluster of the same name", c.Name)
		}
	}
}

// warnOfOtherCluster asks before a cluster is created, or restored with other keys, by a user who seems to have had a cluster.
// That cluster may still run, where nobody sees it.
func (p *planner) warnOfOtherCluster() {
	if p.Backup == nil && p.lead != "" {
		return
	}
	for _, c := range p.Contexts {
		if p.Backup == nil || !related(p.Backup.CA, c.CA) {
			p.Reassigned = append(p.Reassigned, c.Name)
		}
	}
	var doubt string
	switch names := strings.Join(p.Reassigned, ", "); {
	case names != "" && p.Backup != nil:
		doubt = "the backup has other keys than context " + names + " remembers; the context will mean the restored cluster"
	case names != "":
		doubt = "no master in the file has the cluster of context " + names + "; the context will mean a new, empty one, and the old one is left as it is"
	case p.Backup == nil && p.Prune:
		doubt = "no master in the file has a cluster, so --prune replaces nothing; the cluster will be new and empty, and an old one is left as it is"
	default:
		return
	}
	if p.Backup == nil {
		p.note("%s. To replace masters, keep one of the old ones in the file for a first run; to bring the data back, use --restore", doubt)
	} else {
		p.note("%s", doubt)
	}
	p.caution(strings.ToUpper(doubt[:1]) + doubt[1:])
}
