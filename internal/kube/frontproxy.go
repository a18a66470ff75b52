package kube

import (
	"bytes"
	"context"
	"encoding/pem"
	"fmt"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// frontProxyMap is the ConfigMap in which extension API servers find the CA for requests from API servers.
const frontProxyMap = "extension-apiserver-authentication"

// PublishFrontProxyCA makes extension API servers trust exactly the certificates in text. API
// servers themselves only add theirs, and remove none.
func PublishFrontProxyCA(ctx context.Context, client *http.Client, server string, text []byte) error {
	const key = "requestheader-client-ca-file"
	api := apiclient.Over(client, server)
	var have corev1.ConfigMap
	err := api.Get(ctx, apiclient.ConfigMaps.System(), frontProxyMap, &have)
	if err == nil && !sameCerts([]byte(have.Data[key]), text) {
		err = api.Patch(ctx, apiclient.ConfigMaps.System(), frontProxyMap, map[string]any{"data": map[string]string{key: string(text)}})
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
			block, text = pem.Decode(text)
			if block == nil {
				slices.SortFunc(all, bytes.Compare)
				return slices.CompactFunc(all, bytes.Equal)
			}
			all = append(all, block.Bytes)
		}
	}
	return slices.EqualFunc(ders(a), ders(b), bytes.Equal)
}
