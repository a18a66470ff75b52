package config

import "slices"

// MasterNames returns the names of all masters, in the configuration's order.
func (c *Cluster) MasterNames() (names []string) {
	for _, m := range c.Masters {
		names = append(names, m.Name)
	}
	return names
}

// OtherMasters returns all masters but the named one.
func (c *Cluster) OtherMasters(name string) []Master {
	return slices.DeleteFunc(slices.Clone(c.Masters), func(m Master) bool { return m.Name == name })
}
