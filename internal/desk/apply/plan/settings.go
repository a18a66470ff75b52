package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube"
)

// Change is a setting that the file changes on some masters. It is part of the JSON.
type Change struct {
	Setting string   `json:"setting"` // its path in cluster.yaml
	From    string   `json:"from"`    // empty: it is not set
	To      string   `json:"to"`
	Masters []string `json:"masters"`
}

// compareSettings lists what c changes in the masters' files, so that an old file cannot revert a colleague's
// change unseen.
func (p *planner) compareSettings(c *config.Cluster) {
	wanted := settings(c)
	var hazards []string
	for _, m := range p.machines {
		f := p.Machines[m.Name]
		if !f.inControlPlane() {
			continue
		} else if f.Config == nil {
			p.note("%s has a cluster.yaml that this hactl cannot read, and gets the file instead", m.Name)
			continue
		}
		for _, h := range kube.NewHazards(f.Config, c) {
			hazards = append(hazards, h.Error())
		}
		installed := settings(f.Config.AsWritten().WithoutSSH())
		paths := maps.Clone(installed)
		maps.Copy(paths, wanted)
		for path := range paths {
			from, to := installed[path], wanted[path]
			if from == to {
				continue
			}
			i := slices.IndexFunc(p.Changes, func(c Change) bool { return c.Setting == path && c.From == from })
			if i < 0 {
				i, p.Changes = len(p.Changes), append(p.Changes, Change{Setting: path, From: from, To: to})
			}
			p.Changes[i].Masters = append(p.Changes[i].Masters, m.Name)
		}
	}
	slices.SortStableFunc(p.Changes, func(a, b Change) int { return cmp.Compare(a.Setting, b.Setting) })
	if len(hazards) > 0 && p.Backup == nil {
		p.caution("Some settings remove a protection, or may lock somebody out")
		for _, h := range slices.Compact(slices.Sorted(slices.Values(hazards))) {
			p.warn("%s", h)
		}
	}
}

// settings returns c's values by their paths. Entries of a list go by their names, so that removing one does not
// seem to change the next.
func settings(c *config.Cluster) map[string]string {
	var root yaml.Node
	if text, err := config.Marshal(c); err != nil || yaml.Unmarshal(text, &root) != nil { // c has been parsed from such a text
		return nil
	}
	all := map[string]string{}
	var walk func(path string, n *yaml.Node)
	walk = func(path string, n *yaml.Node) {
		switch n.Kind {
		case yaml.MappingNode:
			for pair := range slices.Chunk(n.Content, 2) {
				walk(path+"."+pair[0].Value, pair[1])
			}
		case yaml.SequenceNode:
			for i, item := range n.Content {
				key := fmt.Sprint(i)
				if len(item.Content) > 2 && item.Content[0].Value == "name" {
					key, item.Content = item.Content[1].Value, item.Content[2:]
				}
				walk(path+"["+key+"]", item)
			}
		default:
			all[path[1:]] = cmp.Or(n.Value, `""`) // a label may be set, and empty
		}
	}
	walk("", root.Content[0])
	all["mastersAsNodes"] = c.MastersAsNodes.String() // its default depends on the workers
	return all
}
