package event

import (
	"os"
	"testing"
)

func TestThePersonBehindACommand(t *testing.T) {
	env := func(vars map[string]string) func(string) string {
		return func(name string) string { return vars[name] }
	}
	if got := Person(env(map[string]string{"SUDO_USER": "ada", "SSH_CONNECTION": "10.0.0.9 1 10.0.0.1 22"})); got != "ada" {
		t.Errorf("behind sudo: %q", got)
	}
	got := Person(env(map[string]string{"SSH_CONNECTION": "10.0.0.9 50000 10.0.0.1 22"}))
	if os.Getuid() == 0 && got != "root from 10.0.0.9" {
		t.Errorf("root, by ssh: %q", got)
	}
}
