package rotate

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/etcdrecord"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
)

const allPlan = `New keys for everything that a former master knew. These masters get them: %s.
If the lost master is one of them, stop here, and replace it first. Block it in your firewall, and if it was a node, run
hactl cert revoke-node for it. The step kubernetes waits for every node, so delete those that are gone.
  gossip            the gossip key and the backups' key. The join token and all bootstrap tokens, also others', are revoked
  etcd              etcd's CA. Prometheus and your own etcd clients then need new files
  front-proxy       the CA of the aggregation layer
  kubernetes        the Kubernetes CA. Pods get %s to learn it; restart those with client-go before v0.36 then
  service-accounts  the key of their tokens. Pods get %s to renew theirs; tokens in Secrets become invalid
  secrets           the key of the Secrets in etcd
The former master has access until the step service-accounts is done; --at-once does not wait for pods. Components
restart on one master at a time. With a single master nobody can reach the API meanwhile.
`

// manualSteps is what a former master knew, or what stops working, and hactl cannot replace.
var manualSteps = []string{
	"save the backups' new key, and keep every old one: hactl backup key",
	"change the keys of S3 and other backup destinations, and credentials in files that cluster.yaml names; then: hactl backup save",
	"change the passwords and keys in Secrets, also in add-ons, and at the systems that accept them",
	"change the machine's own passwords, such as sudo's, on the machines that share them",
	"get new kubeconfigs (hactl kubeconfig), new files for Prometheus (hactl config render-monitoring), and new tokens for Secrets of service accounts",
	"if the machine could reach the cluster after the theft, look for what it has added: role bindings, pods, nodes, webhooks, add-ons",
}

// podTokenLife is how long a pod may use a token of the default lifetime: its kubelet renews it after 48 minutes.
const podTokenLife = time.Hour

// allOrder is the order of the rotations. Once the gossip key is new, the old one reveals none of the later keys. The
// Secrets' key comes last, when no old credential can read a Secret.
var allOrder = []string{
	rotation.Gossip, master.EtcdCARotation, master.FrontProxyRotation, master.KubernetesRotation, master.TokenRotation, master.EncryptionRotation,
}

// Step is how far All has got with one rotation.
type Step struct {
	Rotation string `json:"rotation"`
	Status   string `json:"status"`        // pending, done or skipped
	Why      string `json:"why,omitempty"` // it is skipped
}

// batch is the record of an unfinished All in etcd. A rotation counts as done only if its spec has this ID: the
// former master may know the new key of one that began earlier.
type batch struct {
	ID      string    `json:"id"`
	Began   time.Time `json:"began"`
	Cluster uint64    `json:"cluster"` // etcd's cluster ID
	Agents  []string  `json:"agents"`  // the pki.KeyID of each agent that may have the new keys
}

// continued returns the batch for a cluster with these agents. That is a new one after a restore, and after
// the loss of a master that had some of the new keys.
func (b batch) continued(cluster uint64, agents []string) batch {
	if b.ID == "" || b.Cluster != cluster || slices.ContainsFunc(b.Agents, func(id string) bool { return !slices.Contains(agents, id) }) {
		b = batch{ID: rand.Text(), Began: time.Now().UTC(), Cluster: cluster}
	}
	b.Agents = agents
	return b
}

// survey is the state of All at one moment.
type survey struct {
	agents map[string]*x509.Certificate
	record etcdrecord.Key[batch]
	stored etcdrecord.Entry[batch]
	batch  batch
	steps  []Step
}

// All replaces every key that the masters share, so that a former master is shut out.
func All(ctx context.Context, o Options) (Report, error) {
	r, err := open(o, "all")
	if err != nil {
		return Report{}, err
	}
	defer r.close()
	s, err := r.survey(ctx)
	if err != nil {
		return Report{}, err
	}
	fmt.Fprintf(o.Progress, allPlan, strings.Join(r.report.Masters, ", "), o.waitFor(master.KubernetesRotation), o.waitFor(master.TokenRotation))
	if s.batch.ID == s.stored.Value.ID {
		fmt.Fprintf(o.Progress, "The command continues the run of %s. If keys have leaked since then, run it once more afterwards.\n",
			s.batch.Began.Format(time.RFC3339))
	}
	r.conclude(s)
	yes, again := false, o.Command+o.Layout.RootFlag()+" --yes"
	if !o.DryRun {
		if yes, err = o.Confirm("Go ahead?"); err != nil {
			return Report{}, err
		}
	}
	r.report.DryRun = !yes
	if yes {
		ctx, cancel := context.WithTimeout(ctx, o.Timeout)
		defer cancel()
		if err := r.rotateAll(ctx); err != nil {
			r.say("new backups may already need a new key: save it with hactl backup key")
			return Report{}, withResumeHint(err, again)
		}
	} else {
		fmt.Fprintf(o.Progress, "\nNothing was changed. To do it: %s\n", again)
	}
	r.report.TookSeconds = time.Since(r.began).Seconds()
	return r.report, nil
}

// conclude puts the steps, and what is left to the user, into the report, and prints the latter.
func (r *session) conclude(s survey) {
	r.report.Steps, r.report.Left = s.steps, nil
	for _, step := range s.steps {
		if step.Status == "skipped" {
			r.report.Left = append(r.report.Left, fmt.Sprintf("replace the key of the step %s, which hactl SKIPS: %s", step.Rotation, step.Why))
		}
	}
	r.report.Left = append(r.report.Left, manualSteps...)
	fmt.Fprintf(r.Progress, "What only you can do, afterwards:\n  - %s\n", strings.Join(r.report.Left, "\n  - "))
}

// rotateAll does one rotation after the other. It waits for masters that are down.
func (r *session) rotateAll(ctx context.Context) error {
	said := ""
	return steps.Wait{
		Every:   5 * time.Second,
		Passing: func(err error) bool { return !errors.Is(err, rotation.ErrTakenOver) && ctx.Err() == nil },
		Say: func(why string) {
			if why != said {
				said = why
				r.say(said)
			}
		},
		Ended: func(ctx context.Context, reason error) error {
			return fmt.Errorf("%s: %w", reason.Error(), context.Cause(ctx))
		},
	}.Retry(ctx, func(ctx context.Context) (err error) {
		for err == nil && r.report.Stage != rotation.Done {
			err = r.rotateNext(ctx)
		}
		return err
	})
}

// rotateNext does the first pending rotation, or ends the batch. It connects anew, since keys and masters change.
func (r *session) rotateNext(ctx context.Context) error {
	if err := r.reopen("all"); err != nil {
		return err
	}
	s, err := r.survey(ctx)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(s.steps, func(step Step) bool { return step.Status == "pending" })
	if at < 0 || allOrder[at] == master.FrontProxyRotation {
		// Until now, the former master could overwrite records in etcd, or read tokens from the API.
		if err := reseal(ctx, r); err != nil {
			return err
		}
	}
	if at < 0 {
		if err := s.record.DeleteIf(ctx, s.record.At(s.stored.Revision)); err != nil {
			return err
		}
		r.report.Stage = rotation.Done
		r.conclude(s)
		return nil
	}
	if s.stored.Value.ID != "" && s.stored.Value.ID != s.batch.ID {
		r.say("a master was lost, or the cluster was restored, since the first run began: all keys are replaced again")
	}
	if _, err := s.record.PutIf(ctx, s.record.At(s.stored.Revision), s.batch); err != nil {
		return err
	}
	k := r.keyOf(ctx, allOrder[at], s.agents)
	k.batch = s.batch.ID
	r.say(fmt.Sprintf("step %d of %d: %s", at+1, len(allOrder), k.what))
	if err := r.reopen(k.what); err != nil {
		return err
	}
	if k.what == rotation.Gossip {
		if err := prepareGossip(ctx, r); err != nil {
			return err
		}
	}
	return k.move(ctx, r)
}

// survey finds out what is left to do. It writes nothing, and refuses unless all masters can take part.
func (r *session) survey(ctx context.Context) (s survey, err error) {
	if err := r.ready(ctx); err != nil {
		return s, err
	}
	for _, m := range r.seen.Masters {
		if m.Agent.Version != version.Release {
			return s, exitcode.Errorf(exitcode.Refused, "%s runs hactl %s, and this is %s", m.Name, m.Agent.Version, version.Release).
				WithHint("upgrade all masters to one release first: hactl upgrade status%s", r.Layout.RootFlag())
		}
	}
	if s.agents, err = r.agents(ctx); err != nil {
		return s, err
	}
	var ids []string
	for _, cert := range s.agents {
		ids = append(ids, pki.KeyID(cert.RawSubjectPublicKeyInfo))
	}
	s.record = etcdrecord.Key[batch]{KV: r.etcd, Name: layout.KeyRotations + "all", What: "the rotation of all keys", Timeout: requestTime}
	if s.stored, err = s.record.Get(ctx); err != nil {
		return s, err
	}
	s.batch = s.stored.Value.continued(s.stored.Cluster, ids)
	for _, what := range allOrder {
		step, err := r.stepOf(ctx, what, s.batch.ID)
		if err != nil {
			return s, err
		}
		s.steps = append(s.steps, step)
	}
	return s, nil
}

func (r *session) stepOf(ctx context.Context, what, batch string) (Step, error) {
	step := Step{Rotation: what, Status: "pending"}
	store, err := rotation.NewStore(r.etcd, r.key, r.cluster.Name, what)
	if err != nil {
		return step, err
	}
	switch last, err := store.Get(ctx); {
	case err != nil:
		return step, err
	case last != nil && last.Stage == rotation.Done && last.Batch == batch:
		step.Status = "done"
		if what == rotation.Gossip {
			err = r.usesGossipKey(last.KeyID) // the old one would reveal the keys of the next steps
		}
		return step, err
	case last != nil && last.Stage != rotation.Done, what == rotation.Gossip:
		return step, nil
	}
	if _, err = r.keyOf(ctx, what, nil).begin(r); exitcode.Of(err) == exitcode.Refused {
		return Step{what, "skipped", err.Error()}, nil
	}
	return step, err
}

// waitFor is how long All lets others learn a new key.
func (o Options) waitFor(what string) time.Duration {
	switch {
	case o.AtOnce:
	case what == master.FrontProxyRotation:
		return time.Minute // extension API servers watch their CA
	case what == master.KubernetesRotation:
		return LearnTime
	case what == master.TokenRotation:
		return podTokenLife
	}
	return 0
}

// keyOf returns a rotation as All does it: in one call, and with waits only for what runs in the cluster.
func (o Options) keyOf(ctx context.Context, what string, agents map[string]*x509.Certificate) (k key) {
	wait := o.waitFor(what)
	switch what {
	case rotation.Gossip:
		return gossipKey(ctx, agents)
	case master.EncryptionRotation:
		k = secretsKey()
		k.begin = beginUnlessKMS
		return k
	case master.EtcdCARotation, master.FrontProxyRotation:
		return caKey(Options{CA: what, Pause: &wait})
	case master.KubernetesRotation:
		k = caKey(Options{CA: what, Pause: new(time.Duration)})
	case master.TokenRotation:
		k = tokenKey(Options{AtOnce: true, Pause: new(time.Duration)})
	}
	renew := k.renew
	k.renew = func(ctx context.Context, r *session, spec rotation.Spec) (string, error) {
		if until := spec.Used.Add(wait); time.Now().Before(until) {
			return "pods have until " + until.UTC().Format(time.RFC3339) + " to use the new key; see the plan", nil
		}
		left, err := renew(ctx, r, spec)
		if left != "" {
			left = "waiting for " + left + ". For one that is gone: kubectl delete node NAME"
		}
		return left, err
	}
	return k
}

// beginUnlessKMS is beginEncryption, but does not move the key from a KMS to a file.
func beginUnlessKMS(r *session) (rotation.Spec, error) {
	text, _ := os.ReadFile(kube.EncryptionFile(r.Layout)) // beginEncryption reports what is wrong with it
	if as, _ := kube.EncryptedAs(text); strings.HasPrefix(as, "k8s:enc:kms:") {
		return rotation.Spec{}, exitcode.Errorf(exitcode.Refused, "it is in your KMS, which the former master must no longer reach")
	}
	return beginEncryption(r)
}
