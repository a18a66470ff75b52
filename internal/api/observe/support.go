package observe

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/status/collect"
	"github.com/hactl/hactl/internal/status/support"
)

// supportCommands are hactl commands whose output goes into the archive, each into a file.
var supportCommands = []struct{ file, what, command string }{
	{"status.txt", "hactl status -o wide", "status -o wide"},
	{"status.json", "hactl status -o json", "status -o json"},
	{"events.json", "the events of a week, of all masters", "events --since 168h -o json"},
	{"etcd-members.txt", "etcd's members", "etcd member list"},
	{"etcd-usage.txt", "what is in etcd's database, by kind of object", "etcd usage"},
	{"etcd-alarms.txt", "etcd's alarms", "etcd alarm list"},
	{"singletons.txt", "who runs each singleton", "singleton ls"},
	{"watchdogs.txt", "the watchdogs' view of each unit", "watchdog status --all"},
	{"certificates.txt", "this master's certificates, without keys", "cert ls"},
	{"backups.txt", "the backups", "backup ls"},
}

// Support collects the files of a support bundle. It also lists what is missing, and the masters that
// sent nothing for longer than timeout. hactl returns the output of a hactl command.
func (c Cluster) Support(ctx context.Context, timeout time.Duration, hactl func(command string) []byte) (files []support.File, missing, slow []string) {
	cluster, l := c.Config, c.Layout
	clean := support.NewScrubber(l, cluster)
	for _, k := range supportCommands {
		text := clean.Clean(hactl(k.command))
		files = append(files, support.File{Name: k.file, What: k.what, Text: text})
	}
	parts, without := make([][]support.File, len(cluster.Masters)), make([][]error, len(cluster.Masters))
	var wg sync.WaitGroup
	for i, m := range cluster.Masters {
		wg.Go(func() { parts[i], without[i] = supportPart(ctx, cluster, l, m, clean, timeout) })
	}
	wg.Wait()
	for i, m := range cluster.Masters {
		files = append(files, parts[i]...)
		for _, err := range without[i] {
			missing = append(missing, err.Error())
		}
		if errors.Is(errors.Join(without[i]...), support.ErrSlow) {
			slow = append(slow, m.Name)
		}
	}
	return files, missing, slow
}

// supportPart is what m's agent returns or, if it does not respond and m is this machine, what m's
// files say.
func supportPart(
	ctx context.Context, cluster *config.Cluster, l layout.Layout, m config.Master, clean support.Scrubber, timeout time.Duration,
) (files []support.File, missing []error) {
	open := api.Opener(l, cluster, m)
	sources := cluster.MetricsSources(m)
	metrics, errs := make([][]byte, len(sources)), make([]error, len(sources))
	var wg sync.WaitGroup
	for i, s := range sources { // one that hangs must not delay the others
		wg.Go(func() { metrics[i], errs[i] = support.Fetch(ctx, open, config.MetricsPath+s.Program, timeout) })
	}
	files, err := support.FetchPart(ctx, open, timeout, clean)
	if local, here := collect.Locals(cluster, l)[m.Name]; err != nil && here {
		files, err = ownPart(ctx, cluster, m.Name, local)
	}
	if err != nil {
		missing = append(missing, fmt.Errorf("%s: %w", m.Name, err))
	}
	wg.Wait()
	for i, s := range sources {
		if errs[i] != nil {
			missing = append(missing, fmt.Errorf("%s/metrics/%s: %w", m.Name, s.Program, errs[i]))
		}
		if len(metrics[i]) > 0 {
			files = append(files, support.File{Name: m.Name + "/metrics/" + s.Program + ".txt", Text: clean.Clean(metrics[i])})
		}
	}
	return files, missing
}

func ownPart(ctx context.Context, cluster *config.Cluster, name string, l layout.Layout) ([]support.File, error) {
	units, err := master.CommandLines(cluster, name, l)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	if err := (support.Host{Cluster: cluster, Name: name, Layout: l, Units: units}).Part(ctx, &b); err != nil {
		return nil, err
	}
	return support.ReadPart(&b)
}
