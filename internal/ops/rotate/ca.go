package rotate

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/nodecert"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
)

const caPlan = `A new CA for %s, in stages that every master confirms:
  trust   certificates of either CA are accepted; %s
  issue   every master issues its certificates again, by the new CA
  alone   certificates of the old CA are refused; all restart as before
After trust and after issue the command pauses, by default for ten minutes, or a sixth of --timeout if that is
less (--pause-between; none: --at-once).
Kubeconfigs, workers and pods need nothing. What users have to do:
%s
  after issue   replace certificates of this CA that hactl did not issue`

// renewMonitoringFiles is how Prometheus and remote dashboards get new files. They verify the agents by
// etcd's CA, and have certificates of Kubernetes' CA.
const renewMonitoringFiles = `give Prometheus new files: hactl config render-monitoring --dir DIR; and dashboards on other
                machines, which must then restart: hactl kubeconfig --user dashboard`

const kubernetesPlan = `A new CA for Kubernetes, in stages that every master confirms:
  trust   certificates of either CA are accepted, and pods and nodes learn the new one
  issue   clients get certificates of the new CA: masters' components, and nodes within minutes
  serve   by the same command, ten minutes later: the API servers show certificates of the new CA
  alone   certificates of the old CA are refused
In the stages trust and alone the API servers restart, one at a time. With a single master nobody can reach the
API meanwhile. What users have to do between the two calls:
  kubeconfigs   take a new copy of admin.conf: hactl kubeconfig. In others, change certificate-authority-data to that
                copy's, and client certificates that this CA has signed
  pods          that use the API and have client-go before v0.36: kubectl rollout restart. Later ones need nothing
  nodes         that hactl join --worker has made need nothing; the others, new certificates for their kubelets
  monitoring    ` + renewMonitoringFiles + `
  tokens        for workers that are still to join: hactl token create --worker
  the rest      that knows this CA: balancers on other machines, webhooks and API services that name it in caBundle`

// changeable are the CAs that can be replaced, by the name that users type.
var changeable = map[string]struct{ file, plan string }{
	master.KubernetesRotation: {"ca", kubernetesPlan},
	master.EtcdCARotation: {"etcd/ca", fmt.Sprintf(caPlan, "etcd and hactl's own connections",
		"etcd, the API servers, podmasters and agents restart, one master at a time",
		"  after trust   "+renewMonitoringFiles+"\n"+
			"                Give other clients of etcd, such as podmaster on other machines, the new pki/etcd/ca.crt")},
	master.FrontProxyRotation: {"front-proxy-ca", fmt.Sprintf(caPlan, "the aggregation layer",
		"the API servers restart, one at a time",
		"  after trust   restart extension API servers that read the CA from the cluster only when they start")},
}

// CA replaces the CA that Options.CA names. Kubernetes' takes a second call, after users have done their
// part.
func CA(ctx context.Context, opts Options) (Report, error) {
	if _, known := changeable[opts.CA]; !known {
		return Report{}, exitcode.Errorf(exitcode.Usage, "want the name of one CA").WithHint("hactl cert rotate-ca kubernetes, etcd, or front-proxy")
	}
	return caKey(opts).run(ctx, opts)
}

func caKey(opts Options) key {
	name, pause := opts.CA, opts.Pause
	ca, learn := changeable[name], LearnTime
	if name == master.KubernetesRotation && pause != nil { // its only pause is between the two calls
		learn, pause = *pause, nil
	}
	return key{
		what: name, pause: pause, plan: ca.plan, done: "only certificates of the new CA are accepted",
		oneCall: name != master.KubernetesRotation,
		begin: func(r *session) (rotation.Spec, error) {
			stages, err := r.pki.ChangeCA(ca.file)
			if err != nil {
				return rotation.Spec{}, pki.WithHint(err)
			}
			o := master.BeginPKI(stages)
			if name == master.KubernetesRotation {
				return o.WithServe(), nil
			}
			o.Pause, o.Overlap = defaultPause(opts.Timeout), true
			return o, nil
		},
		renew: func(ctx context.Context, r *session, o rotation.Spec) (string, error) {
			if name != master.KubernetesRotation {
				return "", nil // each master has confirmed that the new CA issued its certificates
			}
			until := o.Used.Add(learn)
			if learn == 0 {
				until = time.Time{}
			}
			return oldKubelets(ctx, r, until, time.Now())
		},
	}
}

// LearnTime is how long pods may take to trust an added CA: their kubelet delivers the file
// within two minutes, and client-go reads it every five.
const LearnTime = 10 * time.Minute

// defaultPause is the length of each of two pauses that leave most of timeout for the work.
func defaultPause(timeout time.Duration) time.Duration { return min(LearnTime, timeout/6) }

// oldKubelets names the nodes whose certificates were issued by the old CA. While pods may not
// trust the new one yet, it returns a rotation.PostponedError.
func oldKubelets(ctx context.Context, r *session, until, now time.Time) (left string, err error) {
	ca, err := r.pki.Signer()
	if err != nil {
		return "", err
	}
	client, err := connect.API(r.Layout)
	if err != nil {
		return "", err
	}
	defer client.Close()
	behind, err := nodecert.Behind(ctx, client, ca)
	if err != nil {
		return "", err
	}
	if len(behind) > 0 {
		left = "nodes: " + strings.Join(behind, ", ")
	}
	if !now.Before(until) {
		return left, nil
	}
	why := "certificates of both CAs are accepted. Now do what users have to do, and run the same command again after " + until.UTC().Format(time.RFC3339)
	if left != "" {
		why += ". Still missing: " + left
	}
	return "", &rotation.PostponedError{Why: why}
}
