package config

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

const withLogins = `apiVersion: hactl/v1
kind: Cluster
name: prod
ssh: {user: admin, jump: "me@bastion:2222", sudoPassword: perRole}
masters: [{name: m1, address: 10.0.0.11, ssh: {host: first, user: root}}]
workers: [{name: w1, address: 10.0.0.21, ssh: {port: 2200}}]
`

func TestAMachinesLoginCompletesTheClusters(t *testing.T) {
	c := parsed(t, withLogins)
	want := []Machine{
		{Name: "m1", Address: "10.0.0.11", Master: true, SSH: SSH{Host: "first", User: "root", Jump: "me@bastion:2222", SudoPassword: PasswordPerRole}},
		{Name: "w1", Address: "10.0.0.21", SSH: SSH{Host: "10.0.0.21", User: "admin", Port: 2200, Jump: "me@bastion:2222", SudoPassword: PasswordPerRole}},
	}
	text, err := Marshal(c.WithoutSSH())
	if err != nil || bytes.Contains(text, []byte("ssh")) {
		t.Errorf("the machines get (%v):\n%s", err, text)
	}
	if got := c.Machines(); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestLoginsStayText(t *testing.T) {
	for _, c := range []struct{ old, bad, field string }{
		{"host: first", `host: "-oProxyCommand"`, "masters[0].ssh.host"},
		{"user: admin", `user: "a b"`, "ssh.user"},
		{"user: admin", "host: all", "ssh.host"},
		{"perRole", "hunter2", "ssh.sudoPassword"},
		{"me@bastion:2222", "a;b", "ssh.jump"},
		{"port: 2200", "port: 70000", "workers[0].ssh.port"},
	} {
		_, err := Parse("cluster.yaml", []byte(strings.Replace(withLogins, c.old, c.bad, 1)))
		if faults := FieldErrors(err); len(faults) != 1 || faults[0].Path != c.field || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want one fault of %s", c.bad, err, c.field)
		}
	}
}
