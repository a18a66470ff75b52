package kube

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// signedBy returns the id of the key that signed a token.
func signedBy(token string) (string, error) {
	head, _, _ := strings.Cut(token, ".")
	text, err := base64.RawURLEncoding.DecodeString(head)
	var h struct {
		Kid string `json:"kid"`
	}
	if err == nil {
		err = json.Unmarshal(text, &h)
	}
	if err != nil || h.Kid == "" {
		return "", errors.New("the token does not contain the id of its key")
	}
	return h.Kid, nil
}

// OldTokens lists the Secrets, as namespace/name, with tokens signed by another key than the one
// with the id. Such tokens never expire.
func OldTokens(ctx context.Context, client *http.Client, server, id string) ([]string, error) {
	query := url.Values{"fieldSelector": {"type=kubernetes.io/service-account-token"}}
	secrets, err := apiclient.List[corev1.Secret](ctx, apiclient.Over(client, server), apiclient.Secrets, query)
	if err != nil {
		return nil, fmt.Errorf("list the tokens in Secrets: %w", err)
	}
	var old []string
	for _, s := range secrets {
		if by, err := signedBy(string(s.Data["token"])); err == nil && by != id {
			old = append(old, s.Namespace+"/"+s.Name)
		}
	}
	return old, nil
}
