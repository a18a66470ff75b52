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

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// group is the group of tokens that can get a node's certificate. It is kubeadm's, and package
// bindings maintains its bindings.
const group = "system:bootstrappers:kubeadm:default-node-token"

// oneNodeGroup is the group of tokens for one node. Kubernetes does not approve their requests; Admit does.
const oneNodeGroup = "system:bootstrappers:hactl:one-node"

// The Secret of such a token has the node's name, and later the UID of the request that has used it.
const nodeAnnotation, usedAnnotation = "hactl/node", "hactl/used-by"

const namePrefix = "bootstrap-token-"

var secrets = apiclient.Secrets.System()

// Token describes a worker token, without its secret.
type Token struct {
	ID    string    `json:"id"`
	Until time.Time `json:"until,omitzero"` // missing: it does not expire
	Note  string    `json:"note"`           // where it was created
	Node  string    `json:"node,omitempty"` // the only node for which it is, once; missing: any number of any name
}

// CreateToken creates the token that t describes, with a new ID, and returns it as ID.SECRET.
func CreateToken(ctx context.Context, api *apiclient.Client, t Token) (string, error) {
	id, key := strings.ToLower(rand.Text()[:6]), strings.ToLower(rand.Text()[:16])
	s := corev1.Secret{
		Name: namePrefix + id, Type: corev1.SecretTypeBootstrapToken,
		StringData: map[string]string{
			"token-id": id, "token-secret": key, "description": t.Note,
			"usage-bootstrap-authentication": "true", "auth-extra-groups": group,
		},
	}
	if t.Node != "" {
		s.StringData["auth-extra-groups"], s.Annotations = oneNodeGroup, map[string]string{nodeAnnotation: t.Node}
	}
	if !t.Until.IsZero() {
		s.StringData["expiration"] = t.Until.UTC().Format(time.RFC3339)
	}
	if err := api.Create(ctx, secrets, s, nil); err != nil {
		return "", fmt.Errorf("create a worker token: %w", err)
	}
	return id + "." + key, nil
}

// ApprovesAnyName reports whether Kubernetes itself would approve the requests of a token for one node, whatever name
// they ask for. It does if somebody has given that right to all bootstrap tokens.
func ApprovesAnyName(ctx context.Context, api *apiclient.Client) (bool, error) {
	review := authorizationv1.SubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{
		User: "system:bootstrap:000000", Groups: []string{"system:authenticated", "system:bootstrappers", oneNodeGroup},
		ResourceAttributes: &authorizationv1.ResourceAttributes{
			Verb: "create", Group: "certificates.k8s.io", Version: "*", Resource: "certificatesigningrequests", Subresource: "nodeclient",
		},
	}}
	err := api.Create(ctx, apiclient.SubjectAccessReviews, review, &review)
	return review.Status.Allowed, err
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
		ours := slices.Contains(groups, group) || slices.Contains(groups, oneNodeGroup)
		if !ours || string(s.Data["usage-bootstrap-authentication"]) != "true" {
			continue
		}
		t := Token{ID: string(s.Data["token-id"]), Note: string(s.Data["description"]), Node: s.Annotations[nodeAnnotation]}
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
