// Package starter writes the cluster.yaml that we recommend for a new cluster.
package starter

import (
	"bytes"
	_ "embed"
	"fmt"
	"net/netip"
	"strings"
	"text/template"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
)

//go:embed cluster.yaml.tmpl
var source string

// Example is a small application, which File expects beside cluster.yaml as ExampleName.
//
//go:embed hello.yaml
var Example []byte

// ExampleName is the name of its file.
const ExampleName = "hello.yaml"

type machine struct{ Name, Address string }

// File returns a valid file, and what it says. The first three addresses are masters; of fewer, only the first is.
func File(name string, addresses []string, example bool) ([]byte, *config.Cluster, error) {
	values := struct {
		Name                 string
		Masters, Workers     []machine
		OtherRanges, Example bool
	}{Name: name, Example: example}
	defaults := config.Default().Kubernetes
	for i, text := range addresses {
		a, err := netip.ParseAddr(text)
		switch {
		case err != nil || a.Zone() != "":
			return nil, nil, exitcode.Errorf(exitcode.Usage, "%q is not an IP address", text).
				WithHint("one argument for each machine, without a user or a port: hactl config init 10.0.0.11 10.0.0.12 10.0.0.13")
		case a.Is6():
			text = `"` + text + `"`
		case defaults.ServiceRanges()[0].Contains(a), defaults.PodRanges()[0].Contains(a):
			values.OtherRanges = true
		}
		if ofFirstThree := i < 3 && len(addresses) >= 3; i == 0 || ofFirstThree {
			values.Masters = append(values.Masters, machine{fmt.Sprintf("m%d", i+1), text})
		} else {
			values.Workers = append(values.Workers, machine{fmt.Sprintf("w%d", len(values.Workers)+1), text})
		}
	}
	var file bytes.Buffer
	if err := template.Must(template.New("").Parse(source)).Execute(&file, values); err != nil {
		return nil, nil, err
	}
	c, err := config.Parse("", file.Bytes())
	faults := config.FieldErrors(err)
	if err == nil {
		faults = append(c.Unusable(), c.Warnings()...)
	}
	if len(faults) == 0 {
		return file.Bytes(), c, err
	}
	var lines []string
	for _, f := range faults {
		f.At = "" // the user has not seen the file
		lines = append(lines, f.Error())
	}
	return nil, nil, exitcode.Errorf(exitcode.Usage, "these machines and this name make no cluster:\n%s", strings.Join(lines, "\n"))
}
