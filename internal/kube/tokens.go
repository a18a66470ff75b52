package kube

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// signedBy returns the id of the key that signed a token; empty if the token does not contain it.
func signedBy(token string) string {
	head, _, _ := strings.Cut(token, ".")
	text, err := base64.RawURLEncoding.DecodeString(head)
	var h struct {
		Kid string `json:"kid"`
	}
	if err != nil || json.Unmarshal(text, &h) != nil {
		return ""
	}
	return h.Kid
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
		if by := signedBy(string(s.Data["token"])); by != "" && by != id {
			old = append(old, s.Namespace+"/"+s.Name)
		}
	}
	return old, nil
}
