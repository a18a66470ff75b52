package config

import (
	"net"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config/layout"
)

// Discovery lets hactl bootstrap find the masters. Once RecordDiscovered has stored their list, the
// configuration has Masters and no Discovery.
type Discovery struct {
	Seeds  []string `yaml:"seeds"`  // the masters that are known beforehand, each a host or host:port
	Expect int      `yaml:"expect"` // how many masters there will be
}

// Hosts returns the seeds without their ports: all machines meet at agent.joinPort.
func (d Discovery) Hosts() []string {
	hosts := slices.Clone(d.Seeds)
	for i, seed := range hosts {
		if host, _, err := net.SplitHostPort(seed); err == nil {
			hosts[i] = host
		}
	}
	return hosts
}

const discoveredName = "discovered-masters.yaml"

// DiscoveredFile is the drop-in with the masters that discovery has found.
func DiscoveredFile(l layout.Layout) string { return filepath.Join(l.ConfigDropIns(), discoveredName) }

// CheckDiscovered returns the faults that c would have with these masters in place of Discovery.
func (c *Cluster) CheckDiscovered(masters []Master) error {
	listed := *c
	listed.Masters, listed.Discovery = masters, nil
	return listed.Validate()
}

// RecordDiscovered writes DiscoveredFile.
func RecordDiscovered(l layout.Layout, masters []Master) error {
	list, err := text(encode(reflect.ValueOf(struct {
		Masters []Master `yaml:"masters"`
	}{masters})))
	if err != nil {
		return err
	}
	const head = "# Written by hactl bootstrap. To change the masters, replace discovery by this list in cluster.yaml;\n" +
		"# this file is then ignored.\ndiscovery: null\n"
	return atomicfile.MkdirWrite(DiscoveredFile(l), append([]byte(head), list...), 0o644, 0o755)
}

// placeDiscovered makes DiscoveredFile the last of the files while the others leave the masters to
// discovery. Otherwise it leaves it out, so that it never hides the user's own list.
func placeDiscovered(files []source) []source {
	i := slices.IndexFunc(files, func(f source) bool { return filepath.Base(f.name) == discoveredName })
	if i < 1 {
		return files
	}
	others := slices.Delete(slices.Clone(files), i, i+1)
	if _, c := decodeOver(Default, others); c.Discovery == nil || len(c.Masters) > 0 {
		return others
	}
	return append(others, files[i])
}
