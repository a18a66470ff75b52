package kube

import (
	"cmp"
	"fmt"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/pki"
)

// API returns a client for the API server in the kubeconfig at path, as its user.
func API(path string) (*apiclient.Client, error) { return APIAt(path, "") }

// APIAt is API for another server, https://HOST:PORT; empty: the kubeconfig's.
func APIAt(path, server string) (*apiclient.Client, error) {
	k, err := pki.ReadKubeconfig(path)
	if err != nil {
		return nil, err
	}
	api, err := apiclient.New(apiclient.Config{Server: cmp.Or(server, k.Server), CA: k.CA, Cert: k.Cert, Key: k.Key})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return api, nil
}
