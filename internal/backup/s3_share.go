package backup

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"

	"github.com/minio/minio-go/v7"

	"github.com/hactl/hactl/internal/config"
)

// Server returns the address of the server that the settings name.
func (c S3) Server() (*url.URL, error) { return config.ParseEndpoint(cmp.Or(c.Endpoint, amazon)) }

// Environ returns the variables with which another program reaches the server. The first has the key's ID. The keys only
// come from CredentialsFile.
func (c S3) Environ() ([]string, error) {
	access, err := accessIn(c.CredentialsFile, defaultProfile)
	if err != nil {
		return nil, err
	}
	keys, err := access.keys.GetWithContext(nil)
	if err != nil {
		return nil, err
	}
	env := []string{
		"AWS_ACCESS_KEY_ID=" + keys.AccessKeyID, "AWS_SECRET_ACCESS_KEY=" + keys.SecretAccessKey, "AWS_SESSION_TOKEN=" + keys.SessionToken,
		"AWS_DEFAULT_REGION=" + c.Region,
	}
	if own, err := url.Parse(c.Proxy); err == nil && own.Host != "" {
		own.User = access.proxy
		return append(env, "HTTP_PROXY="+own.String(), "HTTPS_PROXY="+own.String()), nil
	}
	via, err := c.DefaultProxy.Environ()
	return append(env, via...), err
}

// Opens reports whether the keys may list the backups at an s3:// destination.
func (c S3) Opens(ctx context.Context, to string) (bool, error) {
	t, err := NewTarget(to, Options{S3: c})
	if err == nil {
		_, err = t.List(ctx)
	}
	if answer, ok := errors.AsType[minio.ErrorResponse](err); ok {
		if answer.StatusCode == http.StatusForbidden || answer.StatusCode == http.StatusNotFound {
			return false, nil
		}
	}
	return err == nil, err
}
