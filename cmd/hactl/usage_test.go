package main

import "testing"

func TestNearest(t *testing.T) {
	names := []string{"backup", "bootstrap", "cert", "config", "dev", "drill", "etcd", "events", "join", "leave", "reset", "restore", "status", "o", "output"}
	for typed, want := range map[string]string{
		"stauts": "status", "Status": "status", "statu": "status", "boostrap": "bootstrap", "event": "events", "ouptut": "output",
		"frob": "", "x": "", "": "", "kubectl": "",
	} {
		if got := nearest(names, typed); got != want {
			t.Errorf("%q: %q, want %q", typed, got, want)
		}
	}
}
