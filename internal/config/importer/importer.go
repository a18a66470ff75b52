package importer

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/frontdoor"
	"github.com/hactl/hactl/internal/config/kubeadm"
)

// Importer combines files of other tools that describe one cluster.
type Importer struct {
	cluster *config.Cluster // from kubeadm's file; nil: none
	doors   []door
	left    []string // settings that cannot be converted
	notes   []string
}

type door struct {
	*frontdoor.Door
	file string
}

// AddKubeadm reads a file of kubeadm.
func (i *Importer) AddKubeadm(file string, data []byte) error {
	if i.cluster != nil {
		return exitcode.Errorf(exitcode.Usage, "%s is a second kubeadm configuration", file).WithHint("put them into one file, with a line --- between them")
	}
	r, err := kubeadm.Import(data)
	if err != nil {
		return exitcode.Errorf(exitcode.Usage, "%s: %w", file, err)
	}
	i.cluster, i.left, i.notes = r.Cluster, append(i.left, r.Left...), r.Notes
	return nil
}

// Add reads a file of any of these tools.
func (i *Importer) Add(file string, data []byte) error {
	if bytes.Contains(data, []byte("kubeadm.k8s.io/")) {
		return i.AddKubeadm(file, data)
	}
	d, err := frontdoor.Read(data)
	switch {
	case errors.Is(err, frontdoor.ErrUnknown):
		return exitcode.Errorf(exitcode.Usage, "%s: not a configuration of kubeadm, HAProxy or keepalived: %w", file, err)
	case err != nil:
		return exitcode.Errorf(exitcode.Usage, "%s: %w", file, err)
	}
	i.doors = append(i.doors, door{d, file})
	for _, line := range d.Ignored {
		i.left = append(i.left, file+": "+line)
	}
	return nil
}

// Cluster returns what Print has written.
func (i *Importer) Cluster() *config.Cluster { return i.cluster }

// Print writes the cluster to stdout, and notes for the user to stderr.
func (i *Importer) Print(stdout, stderr io.Writer) error {
	if i.cluster == nil {
		i.cluster = config.Default()
		i.cluster.Name = "kubernetes" // kubeadm's default
	}
	slices.SortStableFunc(i.doors, func(a, b door) int { return min(len(a.Virtual), 1) - min(len(b.Virtual), 1) })
	var all []*frontdoor.Door
	for _, d := range i.doors {
		all = append(all, d.Door)
	}
	frontdoor.Compare(all)
	for _, d := range i.doors {
		for _, doubt := range d.ApplyTo(i.cluster) {
			i.notes = append(i.notes, d.file+": "+doubt)
		}
	}
	text, err := config.Brief(i.cluster)
	if err != nil {
		return err
	}
	if _, err := stdout.Write(text); err != nil {
		return err
	}
	for _, what := range i.left {
		fmt.Fprintf(stderr, "left out: %s\n", plain.Text(what))
	}
	for _, note := range i.notes {
		fmt.Fprintf(stderr, "note: %s\n", plain.Text(note))
	}
	for _, fault := range config.FieldErrors(i.cluster.Validate()) {
		if !strings.HasPrefix(fault.Path, "masters[") || fault.Value != "" { // a missing address comes next
			fmt.Fprintf(stderr, "not valid yet: %s\n", plain.Text(fault.Error()))
		}
	}
	if names := i.cluster.Unaddressed(); len(names) > 0 {
		fmt.Fprintf(stderr, "missing: the addresses of %s; add them, or remove these masters\n", strings.Join(names, ", "))
	}
	if i.cluster.FrontDoor.Virtual {
		fmt.Fprintf(stderr, "keepalived still moves %s between the masters: let it ask hactl's balancer which of them are ready (docs/load-balancer.md)\n",
			i.cluster.FrontDoor.Host)
	}
	return nil
}
