package main

import (
	"os/exec"
	"path/filepath"
	"testing"
)

// needrestart reads its configuration as Perl code, and does nothing at all if one file has an
// error.
func TestNeedrestartReadsItsFiles(t *testing.T) {
	files, err := filepath.Glob("files/needrestart-*.conf")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	for _, name := range files {
		text := contentOf(t, name)
		unit := "podmaster@kube-scheduler.service"
		if name == "files/needrestart-hactl-node.conf" {
			unit = "kubelet.service"
		}
		program := "use strict; use warnings FATAL => 'all'; my %nrconf;\n" + string(text) +
			"my ($own) = grep { '" + unit + "' =~ $_ } keys %{$nrconf{override_rc}};\ndefined $own or die 'it restarts " + unit + "';\n"
		if out, err := exec.CommandContext(t.Context(), "perl", "-e", program).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
}
