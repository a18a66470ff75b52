package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
)

// rotateFlags are common to the commands that change a key which all masters share.
func rotateFlags(timeout time.Duration) []cli.Flag {
	return []cli.Flag{
		rootFlag(),
		&cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, EnvVars: []string{"HACTL_YES"}, Usage: "do it; without this flag nothing is changed"},
		&cli.DurationFlag{Name: "timeout", Value: timeout, EnvVars: []string{"HACTL_TIMEOUT"}, Usage: "give up after this long; run the command again to continue"},
		jsonFlag("text"),
	}
}

// rotateReport is what the commands that change a shared key print with -o json: a contract, see
// docs/pki.md.
type rotateReport struct {
	Rotation    string         `json:"rotation"` // what is changed
	Cluster     string         `json:"cluster"`
	Masters     []string       `json:"masters"`
	DryRun      bool           `json:"dryRun"`
	Stage       rotation.Stage `json:"stage"` // empty: the key was never changed
	Renewed     int            `json:"renewed"`
	TookSeconds float64        `json:"tookSeconds"`
}

// rotating is a command that is changing a shared key.
type rotating struct {
	env     *env
	layout  layout.Layout
	cluster *config.Cluster
	what    string // the rotation's name in etcd
	self    string
	etcd    *clientv3.Client
	store   *rotation.Store
	report  rotateReport
	began   time.Time
}

// startRotating connects to etcd. The caller closes what it returns.
func startRotating(c *cli.Context, e *env, what string) (*rotating, error) {
	r := &rotating{env: e, layout: layoutOf(c), began: time.Now()}
	var err error
	if r.cluster, err = config.Load(r.layout); err != nil {
		return nil, err
	}
	for r.self = range collect.Locals(r.cluster, r.layout) {
	}
	r.what = what
	masters, _ := r.masters()
	r.report = rotateReport{Rotation: what, Cluster: r.cluster.Name, Masters: masters}
	return r, r.connect(nil)
}

// connect connects to etcd, whose servers may already have certificates from the CAs in o.
func (r *rotating) connect(o *rotation.Order) error {
	store, err := r.pki()
	if err != nil {
		return err
	}
	key, err := store.ReadGossipKey()
	if err != nil {
		return err
	}
	tlsConfig, err := masterTLS(r.layout)
	if err != nil {
		return err
	}
	if o != nil && r.what == master.EtcdCARotation {
		for _, files := range append([]rotation.Files{o.Files}, o.Next...) {
			for _, text := range files {
				tlsConfig.RootCAs.AppendCertsFromPEM(text)
			}
		}
	}
	r.close()
	if r.etcd, err = newEtcdClient(r.cluster.EtcdClientURLs(), tlsConfig); err != nil {
		return err
	}
	r.store, err = rotation.NewStore(r.etcd, key, r.cluster.Name, r.what)
	return err
}

func (r *rotating) close() {
	if r.etcd != nil {
		_ = r.etcd.Close()
	}
}

// masters are the names in the current configuration.
func (r *rotating) masters() ([]string, error) {
	c, err := config.Load(r.layout)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, m := range c.Masters {
		names = append(names, m.Name)
	}
	return names, nil
}

// participants returns all that must confirm a stage: the masters, and any other members of etcd, such as
// one that joined before this machine's configuration was changed.
func (r *rotating) participants() ([]string, error) {
	names, err := r.masters()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	list, err := r.etcd.MemberList(ctx)
	if err != nil {
		return nil, fmt.Errorf("ask etcd for its members: %w", err)
	}
	for _, m := range list.Members {
		if m.Name != "" && !slices.Contains(names, m.Name) {
			names = append(names, m.Name)
		}
	}
	return names, nil
}

// awayFor is how long a master must be silent before it counts as unavailable, because a busy one
// answers late.
const awayFor = 15 * time.Second

// ready refuses while a master is unavailable: it would come back without the new key.
func (r *rotating) ready(ctx context.Context) error {
	for began := time.Now(); ; {
		report, err := api.ClusterReport(ctx, r.cluster, r.layout)
		if err != nil {
			return err
		}
		away, lost := absent(report), report.Lost()
		if len(away) == 0 {
			return nil
		}
		if time.Since(began) < awayFor && sleep.For(ctx, time.Second) {
			continue
		}
		hint := "hactl status" + r.layout.RootFlag()
		for _, name := range lost {
			hint += "; " + report.TakeOut(name)
		}
		return exitcode.Errorf(exitcode.Refused, "every master must be available: %s", strings.Join(away, "; ")).WithHint("%s", hint)
	}
}

// absent says which masters cannot take part, and why.
func absent(report *status.Report) []string {
	var away []string
	for _, m := range report.Masters {
		at := slices.IndexFunc(report.APIServers, func(a status.APIServer) bool { return a.Master == m.Name })
		switch {
		case !m.Agent.Reachable:
			away = append(away, m.Name+"'s agent does not answer")
		case report.IsSpare(m.Name): // a spare has the keys, but no API server yet
		case at < 0 || report.APIServers[at].Ready != status.Yes:
			away = append(away, m.Name+"'s API server is not ready")
		}
	}
	for _, name := range report.Lost() {
		if !slices.ContainsFunc(report.Masters, func(m status.Master) bool { return m.Name == name }) {
			away = append(away, name+" is still a member of etcd, and does not answer")
		}
	}
	return away
}

// api returns a client for the API with every right, and the API's URL.
func (r *rotating) api() (*http.Client, string, error) {
	k, err := pki.ReadKubeconfig(r.layout.Kubeconfig("super-admin"))
	if err != nil {
		return nil, "", pki.WithHint(err)
	}
	client, err := k.HTTPClient()
	return client, k.Server, err
}

// rotate is what differs between the commands that change a shared key.
type rotate struct {
	what  string // the rotation's name in etcd
	plan  string // what will happen, and what users have to do
	begin func(*rotating) (rotation.Order, error)
	renew func(context.Context, *rotating, rotation.Order) (left string, err error)
	done  string
	pause *time.Duration // before the new key is used; nil: none, or that with which the rotation began
	// oneCall says that exit code 0 means a finished rotation, so a pause beyond --timeout is an error.
	oneCall bool
}

// ownFlags returns the flags that the user has set and that only this rotation has, as words of a command.
func ownFlags(c *cli.Context) string {
	var words string
	for _, f := range c.Command.Flags {
		name := f.Names()[0]
		if !c.IsSet(name) || slices.ContainsFunc(rotateFlags(0), func(of cli.Flag) bool { return of.Names()[0] == name }) {
			continue
		}
		words += " --" + name
		if _, isBool := f.(*cli.BoolFlag); !isBool {
			words += " " + plain.Word(fmt.Sprint(c.Value(name)))
		}
	}
	return words
}

// run does the rotation, or says what it would do.
func (k rotate) run(c *cli.Context, e *env) error {
	asJSON, err := wantsJSON(c, "text")
	if err != nil {
		return err
	}
	r, err := startRotating(c, e, k.what)
	if err != nil {
		return err
	}
	defer r.close()
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	last, err := r.store.Get(ctx)
	if err != nil {
		return noEtcd(err)
	}
	command := strings.Join(append([]string{c.Command.HelpName}, c.Args().Slice()...), " ") + ownFlags(c) + r.layout.RootFlag() + " --yes"
	if err := r.ready(ctx); err != nil {
		return err
	}
	o := last
	if last == nil || last.Stage == rotation.Done {
		first, err := k.begin(r) // begin writes nothing
		if err != nil {
			return err
		}
		o = &first
	}
	fmt.Fprintln(e.stderr, k.plan)
	if last != nil && last.Stage != rotation.Done {
		fmt.Fprintf(e.stderr, "A rotation is already in progress, at the stage %q since %s: the command will continue it.\n", last.Stage, last.At.Format(time.RFC3339))
	}
	if c.Bool("yes") {
		err = k.move(ctx, r, *o)
	} else {
		r.report.DryRun = true
		fmt.Fprintf(e.stderr, "\nNothing was changed. To do it: %s\n", command)
	}
	if err != nil {
		return rotateError(err, command)
	}
	if last, err := r.store.Get(ctx); err == nil && last != nil {
		r.report.Stage = last.Stage
	}
	r.report.TookSeconds = time.Since(r.began).Seconds()
	if asJSON {
		return writeJSON(e.stdout, r.report)
	}
	return nil
}

// move continues the rotation from the order o, to its end or as far as is possible today.
func (k rotate) move(ctx context.Context, r *rotating, o rotation.Order) error {
	if err := r.connect(&o); err != nil {
		return err
	}
	say := func(text string) { fmt.Fprintf(r.env.stderr, "%6.1fs  %s\n", time.Since(r.began).Seconds(), text) }
	err := rotation.Rotation{
		Store: r.store, Masters: r.participants, By: r.self, Say: say, Pause: k.pause,
		Begin: func() (rotation.Order, error) { return o, nil },
		Renew: func(ctx context.Context, o rotation.Order) (string, error) { return k.renew(ctx, r, o) },
	}.Run(ctx)
	return k.outcome(err, say)
}

// outcome reports how a run of the rotation has ended, and returns the command's error.
func (k rotate) outcome(err error, say func(string)) error {
	later := (*rotation.PostponedError)(nil)
	switch {
	case err == nil:
		say(k.done)
	case errors.As(err, &later) && k.oneCall:
		return exitcode.Errorf(exitcode.TimedOut, "the rotation is not finished, because its pause outlasts --timeout: %w", err).
			WithHint("a longer --timeout, a shorter --pause-between, or --at-once; meanwhile both keys are accepted")
	case errors.As(err, &later): // everything that can be done now is done
		say(later.Why)
		return nil
	}
	return err
}

// rotateError adds an exit code to the error of an interrupted rotation, and the command that
// continues it.
func rotateError(err error, again string) error {
	var coded *exitcode.Error
	switch {
	case errors.As(err, &coded):
		return err
	case errors.Is(err, rotation.ErrTakenOver):
		return exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("wait for it; or take over with %s", again)
	case errors.Is(err, context.DeadlineExceeded):
		return exitcode.Errorf(exitcode.TimedOut, "%w", err).WithHint("to continue, on any master: %s; meanwhile both keys are accepted", again)
	default:
		return err
	}
}
