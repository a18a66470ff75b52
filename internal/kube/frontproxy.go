package kube

import (
	"bytes"
	"context"
	"encoding/pem"
	"fmt"
	"net/http"
	"slices"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// frontProxyPath is where extension API servers find the CA for requests from API servers.
const frontProxyPath = "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication"

// PublishFrontProxyCA makes extension API servers trust exactly the certificates in text. API
// servers themselves only add theirs, and remove none.
func PublishFrontProxyCA(ctx context.Context, client *http.Client, server string, text []byte) error {
	const key = "requestheader-client-ca-file"
	api := apiclient.Over(client, server)
	var have struct{ Data map[string]string }
	err := api.Do(ctx, http.MethodGet, frontProxyPath, nil, &have)
	if err == nil && !sameCerts([]byte(have.Data[key]), text) {
		patch := map[string]any{"data": map[string]string{key: string(text)}}
		err = api.Write(ctx, http.MethodPatch, frontProxyPath, patch, nil)
	}
	if err != nil {
		return fmt.Errorf("publish the front proxy's CA: %w", err)
	}
	return nil
}

// sameCerts reports whether two PEM texts have the same certificates, in any order.
func sameCerts(a, b []byte) bool {
	ders := func(text []byte) [][]byte {
		var all [][]byte
		for {
			var block *pem.Block
			if block, text = pem.Decode(text); block == nil {
				slices.SortFunc(all, bytes.Compare)
				return slices.CompactFunc(all, bytes.Equal)
			}
			all = append(all, block.Bytes)
		}
	}
	return slices.EqualFunc(ders(a), ders(b), bytes.Equal)
}
