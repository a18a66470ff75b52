package joining

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// group is the group of tokens that can get a node's certificate. It is kubeadm's, and package
// bindings maintains its bindings.
const group = "system:bootstrappers:kubeadm:default-node-token"

const namePrefix = "bootstrap-token-"

var secrets = apiclient.Secrets.System()

// Token describes a worker token, without its secret.
type Token struct {
	ID    string    `json:"id"`
	Until time.Time `json:"until,omitzero"` // missing: it does not expire
	Note  string    `json:"note"`           // where it was created
}

// CreateToken creates a token that is valid until the given time (zero: for ever), and returns it
// as ID.SECRET.
func CreateToken(ctx context.Context, api *apiclient.Client, until time.Time, note string) (string, error) {
	id, key := strings.ToLower(rand.Text()[:6]), strings.ToLower(rand.Text()[:16])
	s := corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Name: namePrefix + id}, Type: corev1.SecretTypeBootstrapToken,
		StringData: map[string]string{
			"token-id": id, "token-secret": key, "description": note,
			"usage-bootstrap-authentication": "true", "auth-extra-groups": group,
		},
	}
	if !until.IsZero() {
		s.StringData["expiration"] = until.UTC().Format(time.RFC3339)
	}
	if err := api.Create(ctx, secrets, s, nil); err != nil {
		return "", fmt.Errorf("create a worker token: %w", err)
	}
	return id + "." + key, nil
}

// Tokens lists all tokens that can get a node's certificate, whoever created them, sorted by
// expiry.
func Tokens(ctx context.Context, api *apiclient.Client) ([]Token, error) {
	all, err := apiclient.List[corev1.Secret](ctx, api, secrets, url.Values{"fieldSelector": {"type=" + string(corev1.SecretTypeBootstrapToken)}})
	if err != nil {
		return nil, fmt.Errorf("list the worker tokens: %w", err)
	}
	tokens := []Token{}
	for _, s := range all {
		groups := strings.Split(string(s.Data["auth-extra-groups"]), ",")
		if !slices.Contains(groups, group) || string(s.Data["usage-bootstrap-authentication"]) != "true" {
			continue
		}
		t := Token{ID: string(s.Data["token-id"]), Note: string(s.Data["description"])}
		if end, err := time.Parse(time.RFC3339, string(s.Data["expiration"])); err == nil {
			t.Until = end.UTC()
		}
		tokens = append(tokens, t)
	}
	slices.SortStableFunc(tokens, func(a, b Token) int { return a.Until.Compare(b.Until) })
	return tokens, nil
}

// ErrNoToken is returned, wrapped, if no token has the id.
var ErrNoToken = errors.New("there is no such worker token")

// RevokeToken deletes the token with the id. Nodes that joined with it stay.
func RevokeToken(ctx context.Context, api *apiclient.Client, id string) error {
	if !tokenForm.MatchString(id + "." + strings.Repeat("0", 16)) {
		return fmt.Errorf("%w: %q is not an id of six letters and digits", ErrNoToken, id)
	}
	err := api.Delete(ctx, secrets, namePrefix+id)
	if apiclient.Is(err, http.StatusNotFound) {
		return fmt.Errorf("%w: %s", ErrNoToken, id)
	}
	return err
}
