package rotate

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
)

const tokensPlan = `A new key for the tokens of service accounts, in stages that every master confirms:
  trust   tokens signed with either key are accepted, and /openid/v1/jwks has both
  issue   new tokens are signed with the new key, from then on for a day
  alone   by the same command, 25 hours later: tokens of the old key are refused
In each stage the API servers restart, one at a time. With a single master nobody can reach the API meanwhile.
What users have to do within that day:
  pods               nothing: their kubelet renews the token
  tokens in Secrets  never expire: kubectl get secrets -A --field-selector type=kubernetes.io/service-account-token
                     Delete data.token in each, and give the new one, which appears there, to whoever uses it
  tokens             made for longer than a day (kubectl create token --duration) end with the old key
Programs that verify tokens by a copy of /openid/v1/jwks, as cloud providers do, need a new copy between trust and issue.
--pause-between 24h gives them that long: by default there is no pause.`

// tokenLife is how long kubelets may go on using the last token that was signed with the old key:
// they renew each token after 80 % of its lifetime or after a day, whichever comes first.
const tokenLife = 25 * time.Hour

// ServiceAccounts signs service account tokens with a new key. Unless Options.AtOnce is set, it takes a
// second call, a day later, to drop the old one.
func ServiceAccounts(ctx context.Context, opts Options) (Report, error) {
	return tokenKey(opts).run(ctx, opts)
}

func tokenKey(opts Options) key {
	return key{
		pause: opts.Pause,
		what:  master.TokenRotation, plan: tokensPlan, done: "only tokens of the new key are accepted",
		begin: func(r *session) (rotation.Spec, error) {
			stages, err := r.pki.ChangeServiceAccounts()
			if err != nil {
				return rotation.Spec{}, pki.WithHint(err)
			}
			return master.BeginPKI(stages), nil
		},
		renew: func(ctx context.Context, r *session, o rotation.Spec) (string, error) {
			if opts.AtOnce {
				return "", nil
			}
			return "", oldTokens(ctx, r, o.Used.Add(tokenLife), time.Now())
		},
	}
}

// oldTokens returns a rotation.PostponedError while tokens of the old key may be in use.
func oldTokens(ctx context.Context, r *session, until, now time.Time) error {
	sign, err := r.pki.TokenKey()
	if err != nil {
		return err
	}
	client, url, err := r.api()
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()
	old, err := kube.OldTokens(ctx, client, url, sign)
	if err != nil {
		return err
	}
	why := ""
	if len(old) > 0 {
		why = "the old key signed the tokens in these Secrets, which never expire: " + strings.Join(old, ", ")
	}
	if now.Before(until) {
		why = strings.TrimPrefix(why+"; pods may use tokens of the old key until "+until.UTC().Format(time.RFC3339), "; ")
	}
	if why == "" {
		return nil
	}
	return &rotation.PostponedError{
		Why: fmt.Sprintf("new tokens are signed with the new key, and both keys are accepted for now: %s. Then run the same command again", why),
	}
}
