package kube

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
)

// withOwnFiles adapts a command line to the files that the configuration names: files below l
// replace those that the machine does not have yet, and every certificate is used with its own
// key.
func withOwnFiles(l, machine layout.Layout, argv []string) []string {
	argv = slices.DeleteFunc(slices.Clone(argv), func(arg string) bool {
		pair, sni := strings.CutPrefix(arg, "--tls-sni-cert-key=")
		pair, _, _ = strings.Cut(pair, ":")
		return sni && slices.ContainsFunc(strings.Split(pair, ","), func(file string) bool { return toCome(l, machine, file) })
	})
	at := map[string]int{}
	value := func(flag string) string { _, v, _ := strings.Cut(argv[at[flag]], "="); return v }
	set := func(flag, file string) { argv[at[flag]] = "--" + flag + "=" + file }
	for i, arg := range argv {
		flag, file, _ := strings.Cut(strings.TrimPrefix(arg, "--"), "=")
		at[flag] = i
		if toCome(l, machine, file) {
			set(flag, l.Under(strings.TrimPrefix(file, machine.Root)))
		}
	}
	ours := func(flag string) bool { return strings.HasPrefix(value(flag), l.Root+"/") }
	for cert := range at {
		key := keyFlag(cert)
		if _, both := at[key]; !both || ours(cert) == ours(key) {
			continue
		}
		own, other, ending := cert, key, ".crt"
		if ours(cert) {
			own, other, ending = key, cert, ".key"
		}
		placeholder := value(other)
		if here := machine.Under(strings.TrimPrefix(placeholder, l.Root)); ondisk.Exists(here) {
			set(other, here)
		} else if ondisk.Exists(value(own)) {
			set(own, strings.TrimSuffix(placeholder, filepath.Ext(placeholder))+ending)
		}
	}
	return argv
}

// keyFlag returns the flag for the key that belongs to the certificate in the flag cert; empty if
// cert is not a flag for a certificate.
func keyFlag(cert string) string {
	switch cert {
	case "tls-cert-file":
		return "tls-private-key-file"
	case "kubelet-client-certificate":
		return "kubelet-client-key"
	}
	if name, ok := strings.CutSuffix(cert, "-cert-file"); ok {
		return name + "-key-file"
	}
	return ""
}

// toCome reports whether the machine lacks a file that it will get when it becomes a master.
func toCome(l, machine layout.Layout, file string) bool {
	if _, err := os.Stat(file); !filepath.IsAbs(file) || !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	name, below := strings.CutPrefix(file, machine.PKI()+"/")
	if !below {
		inside := strings.HasPrefix(file, machine.Kubernetes()+"/")
		return inside && ondisk.Exists(l.Under(strings.TrimPrefix(file, machine.Root))) // WriteFiles creates it
	}
	if name == pki.SignerFile || slices.Contains(pki.SharedFiles(), name) {
		return true
	}
	return slices.ContainsFunc(pki.Secrets(machine.PKI(), machine.Kubernetes()), func(s pki.Secret) bool {
		leaf, key := strings.CutSuffix(s.Path, ".key")
		ofPair := file == s.Path || file == leaf+".crt"
		return key && filepath.Base(leaf) != "sa" && ofPair
	})
}
