package config

import (
	"fmt"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
)

func (k *checker) singletons(c *Cluster) {
	least := 2 * time.Second
	if c.Etcd.Election <= maxElection { // otherwise only the election timeout is reported
		least = max(least, MinTTL(c.Etcd.Heartbeat, c.Etcd.Election))
	}
	for i, s := range c.Singletons {
		at := fmt.Sprintf("singletons[%d]", i)
		k.label(at+".name", s.Name, "the singleton's name")
		if first := c.singletonIndex(s.Name); first < i && s.Name != "" {
			k.bad(at+".name", s.Name, "same as singletons[%d].name", first)
		}
		switch {
		case s.TTL < least:
			k.bad(at+".ttl", formatDuration(s.TTL),
				"at least %s, to outlast an etcd election (one and a half times etcd.election %s, in whole seconds, and at least 2s)",
				least, formatDuration(c.Etcd.Election))
		case s.TTL%time.Second != 0:
			k.bad(at+".ttl", formatDuration(s.TTL), "want whole seconds: %s or %s", s.TTL.Truncate(time.Second), s.TTL.Truncate(time.Second)+time.Second)
		}
		k.singletonCommand(at, s)
		if s.HealthURL != "" {
			if u, err := url.Parse(s.HealthURL); err != nil || u.Host == "" || !isHTTP(u) {
				k.bad(at+".healthURL", s.HealthURL, "must be an http:// or https:// URL")
			}
		}
		k.extraArgs(at+".extraArgs", s.ExtraArgs)
	}
}

// singletonIndex returns the index of the first singleton with the name; -1 if there is none.
func (c *Cluster) singletonIndex(name string) int {
	return slices.IndexFunc(c.Singletons, func(s Singleton) bool { return s.Name == name })
}

// singletonCommand checks that it is clear what a singleton runs.
func (k *checker) singletonCommand(at string, s Singleton) {
	known := []string{KubeScheduler, KubeControllerManager}
	switch {
	case slices.Contains(known, s.Name):
		if len(s.Command) > 0 {
			k.bad(at+".command", strings.Join(s.Command, " "), "%s brings its own command; use extraArgs, or give it another name", s.Name)
		}
		return
	case len(s.Command) == 0 && s.Name != "":
		hint := ""
		if near := nearest(s.Name, known); near != "" {
			hint = "; or did you mean " + near + "?"
		}
		k.bad(at+".command", "", "missing: hactl knows how to run only %s%s", strings.Join(known, " and "), hint)
	case len(s.Command) > 0 && !path.IsAbs(s.Command[0]):
		k.bad(at+".command[0]", s.Command[0], "must be the absolute path of a binary")
	}
	if len(s.ExtraArgs) > 0 {
		k.bad(at+".extraArgs", "", "only for %s; put them into command", strings.Join(known, " and "))
	}
}

// backupMore checks the further settings of backups.
func (k *checker) backupMore(b Backup) {
	if b.Continuous && len(b.To) == 0 {
		k.bad("etcd.backup.continuous", true, "needs a destination: set etcd.backup.to")
	}
	for _, f := range []struct {
		field string
		n     int
	}{{"hourly", b.Hourly}, {"daily", b.Daily}, {"weekly", b.Weekly}} {
		if f.n < 0 {
			k.bad("etcd.backup."+f.field, f.n, "must be 0 or more")
		}
	}
	for i, r := range b.Recipients {
		if strings.HasPrefix(strings.ToUpper(r), "AGE-SECRET-KEY-") { // do not print it
			k.bad(fmt.Sprintf("etcd.backup.recipients[%d]", i), "",
				"is a secret key; give the public key that belongs to it (age-keygen -y), and keep the secret one elsewhere")
		} else if !recipient.MatchString(r) {
			k.bad(fmt.Sprintf("etcd.backup.recipients[%d]", i), r, "must be a public key of age's, as age-keygen prints it: age1 and 58 letters and digits")
		}
	}
	every, err := b.TestRestoreEvery()
	never := every == 0 && b.Rehearse == RehearseNever
	if allowed := never || every >= time.Hour; err != nil || !allowed {
		k.bad("etcd.backup.rehearse", b.Rehearse, "must be a duration of at least 1h, or %s", RehearseNever)
	}
	k.s3("etcd.backup.s3.", b.S3)
}

func (k *checker) s3(at string, s S3) {
	p := s.Proxy
	u, err := url.Parse(p)
	valid := err == nil && u.Host != "" && isHTTP(u) && strings.Trim(u.Path, "/") == ""
	if strings.Contains(p, "@") { // do not print the password
		k.bad(at+"proxy", "", "must hold no user and password; they belong in %scredentialsFile, as proxy_user and proxy_password", at)
	} else if p != "" && !valid {
		k.bad(at+"proxy", p, "must be http://HOST:PORT")
	}
	k.s3Endpoint(at, s.Endpoint)
	if a := s.Addressing; a != "" && a != S3PathStyle && a != S3HostStyle {
		k.bad(at+"addressing", a, "want %s or %s", S3PathStyle, S3HostStyle)
	}
}

// recipient matches an X25519 public key of age (bech32).
var recipient = regexp.MustCompile(`^age1[02-9ac-hj-np-z]{58}$`)

// ports checks that all ports are valid, and that no two parts of a master use the same one.
// Masters on other machines do not matter; masters that share a machine have their own addresses.
func (k *checker) ports(c *Cluster) {
	masters := c.Masters
	if len(masters) == 0 {
		masters = []Master{{Address: "192.0.2.1"}} // with discovery, any address will do
	}
	told := map[string]bool{}
	for _, p := range c.Ports(masters[0]) {
		if p.Port < 1 || p.Port > 65535 {
			k.bad(p.Path, p.Port, "must be a port from 1 to 65535")
			told[p.Path] = true
		}
	}
	for _, m := range masters {
		// There is one table for a master's own address and its loopback address, because the API
		// server may listen on all addresses.
		users := map[int]Port{}
		for _, p := range c.Ports(m) {
			first, taken := users[p.Port]
			if !taken {
				users[p.Port] = p
				continue
			}
			field, other := p, first
			if field.Path == "" {
				field, other = first, p
			}
			if field.Path == "" || told[field.Path] {
				continue
			}
			told[field.Path] = true
			with := other.User
			if other.Path != "" {
				with += " (" + other.Path + ")"
			}
			k.bad(field.Path, field.Port, "%s has this port already", with)
		}
	}
}
