package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// SSH says how the administrator's machine logs in. What is empty is left to ssh's own configuration.
type SSH struct {
	Host string `yaml:"host,omitempty"` // for one machine only: a name for ssh; default: its address
	User string `yaml:"user,omitempty"` // root, or a user who may use sudo
	Port int    `yaml:"port,omitempty"`
	Key  string `yaml:"key,omitempty"`  // a private key's file, as for ssh -i
	Jump string `yaml:"jump,omitempty"` // jump hosts, as for ssh -J
	// SudoPassword is PasswordShared or PasswordPerRole; empty: the former.
	SudoPassword string `yaml:"sudoPassword,omitempty"`
}

// The values of SSH.SudoPassword.
const (
	PasswordShared  = "shared"  // any machine that asks gets the same one
	PasswordPerRole = "perRole" // workers have their own, and never get the masters'
)

// over returns s, completed with the values of common.
func (s SSH) over(common SSH, address string) SSH {
	return SSH{
		Host: cmp.Or(s.Host, address), User: cmp.Or(s.User, common.User), Port: cmp.Or(s.Port, common.Port),
		Key: cmp.Or(s.Key, common.Key), Jump: cmp.Or(s.Jump, common.Jump), SudoPassword: cmp.Or(s.SudoPassword, common.SudoPassword),
	}
}

// Machine is a master or a worker, as the administrator's machine sees it.
type Machine struct {
	Name, Address string
	Master        bool // also a spare
	SSH           SSH  // complete: with Host, and the cluster's values
}

// Machines lists the masters, then the workers.
func (c *Cluster) Machines() []Machine {
	var all []Machine
	for _, m := range c.Masters {
		all = append(all, Machine{Name: m.Name, Address: m.Address, Master: true, SSH: m.SSH.over(c.SSH, m.Address)})
	}
	for _, w := range c.Workers {
		all = append(all, Machine{Name: w.Name, Address: w.Address, SSH: w.SSH.over(c.SSH, w.Address)})
	}
	return all
}

// WithoutSSH returns a copy of c for the machines themselves: how somebody logs in is none of their
// business, and older releases do not know the field.
func (c *Cluster) WithoutSSH() *Cluster {
	d := *c
	d.SSH, d.Masters, d.Workers = SSH{}, slices.Clone(c.Masters), slices.Clone(c.Workers)
	for i := range d.Masters {
		d.Masters[i].SSH = SSH{}
	}
	for i := range d.Workers {
		d.Workers[i].SSH = SSH{}
	}
	return &d
}

// logins checks the cluster's ssh, and each machine's.
func (k *checker) logins(c *Cluster) {
	if c.SSH.Host != "" {
		k.bad("ssh.host", c.SSH.Host, "names one machine: put it into the ssh of a master or a worker")
	}
	k.login("ssh", c.SSH)
	for i, m := range c.Masters {
		k.login(fmt.Sprintf("masters[%d].ssh", i), m.SSH)
	}
	for i, w := range c.Workers {
		k.login(fmt.Sprintf("workers[%d].ssh", i), w.SSH)
	}
}

// login refuses what ssh would take for an option, or could pass on to a shell in a ProxyCommand.
func (k *checker) login(path string, s SSH) {
	for _, f := range []struct{ name, value, marks string }{
		{"host", s.Host, "._-:"}, {"user", s.User, "._-@"}, {"jump", s.Jump, "._-:@,[]/"},
	} {
		odd := func(r rune) bool {
			return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune(f.marks, r)
		}
		if strings.HasPrefix(f.value, "-") || strings.ContainsFunc(f.value, odd) {
			k.bad(path+"."+f.name, f.value, "may have letters, digits and %s, and no dash at its start; for anything else, use ~/.ssh/config", f.marks)
		}
	}
	if s.Port < 0 || s.Port > 65535 {
		k.bad(path+".port", s.Port, "must be from 1 to 65535")
	}
	if !slices.Contains([]string{"", PasswordShared, PasswordPerRole}, s.SudoPassword) { // it is not shown: it may be the password
		k.bad(path+".sudoPassword", "", "must be %s or %s; the password itself is typed, or read from --sudo-password-file", PasswordShared, PasswordPerRole)
	}
	if strings.ContainsFunc(s.Key, unicode.IsControl) {
		k.bad(path+".key", s.Key, "must be a file's name, on one line")
	}
}
