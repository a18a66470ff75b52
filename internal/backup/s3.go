package backup

import (
	"bufio"
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/proxy"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
)

// S3 says how to reach the server for s3:// destinations. For empty fields, and files that do not
// exist, the environment is read, as by Amazon's own tools.
type S3 struct {
	Endpoint string // https://HOST[:PORT]; AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL; default Amazon's
	Region   string // AWS_REGION, AWS_DEFAULT_REGION; default: ask the server
	CAFile   string // PEM, in addition to the system's CAs; AWS_CA_BUNDLE
	Proxy    string // http://HOST:PORT; default: DefaultProxy
	// DefaultProxy is the cluster's; HTTPS_PROXY, HTTP_PROXY, NO_PROXY.
	DefaultProxy proxy.Config
	// PathStyle is ENDPOINT/BUCKET, HostStyle is BUCKET.ENDPOINT. Default: what the server is
	// known to support.
	PathStyle, HostStyle bool
	// CredentialsFile has the keys in the format of ~/.aws/credentials. Default: the usual AWS
	// environment variables, and then that file.
	CredentialsFile string
}

const (
	// partSize is the size of a part in a large upload, which can have 10,000 of them. Parts are
	// read from disk while they are being sent, so the size costs no memory.
	partSize = 64 << 20
	// s3Wait is how long a server may take to start its answer.
	s3Wait = 30 * time.Second
	// s3Leftover is the age at which an upload counts as abandoned.
	s3Leftover = 24 * time.Hour
	// s3Tries is how often each request is tried.
	s3Tries = 3
)

// amazon is the server if nobody names one.
const amazon = "https://s3.amazonaws.com"

type bucket struct {
	url, name, prefix string
	proxy             string // empty: none is configured
	partSize          int64
	client            *minio.Client
}

func newBucket(text, name, prefix string, c S3) (Target, error) {
	wrong := func(format string, args ...any) *exitcode.Error {
		return exitcode.Errorf(exitcode.Usage, "%s: "+format, append([]any{text}, args...)...).WithHint("etcd.backup.s3 in the configuration; docs/backup.md")
	}
	c.Endpoint = cmp.Or(c.Endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), amazon)
	c.Region = cmp.Or(c.Region, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))
	u, err := config.ParseEndpoint(c.Endpoint)
	if errors.Is(err, config.ErrLogin) {
		return nil, wrong("the endpoint %w", err)
	} else if err != nil {
		return nil, wrong("endpoint %q: %w", c.Endpoint, err)
	}
	if below := strings.Trim(u.Path, "/"); below != "" && below != name { // some consoles show the endpoint with the bucket
		return nil, wrong("the endpoint has the path /%s, but hactl only reaches buckets at the root of a server", below).
			WithHint("export AWS_ENDPOINT_URL_S3=%s://%s, with a name or port at which the server needs no path", u.Scheme, u.Host)
	}
	access, err := readAccess(c.CredentialsFile)
	if err != nil {
		return nil, wrong("%w", err).
			WithHint("correct the file that etcd.backup.s3.credentialsFile names; on a new machine: export AWS_ACCESS_KEY_ID=… AWS_SECRET_ACCESS_KEY=…")
	}
	transport, err := s3Transport(c, u.Scheme == "https", access.proxy)
	if err != nil {
		return nil, wrong("%w", err)
	}
	lookup := minio.BucketLookupAuto
	if c.PathStyle {
		lookup = minio.BucketLookupPath
	} else if c.HostStyle {
		lookup = minio.BucketLookupDNS
	}
	client, err := minio.New(u.Host, &minio.Options{
		Creds: access.keys, Secure: u.Scheme == "https", Transport: transport, Region: c.Region, BucketLookup: lookup, MaxRetries: s3Tries,
	})
	if err != nil {
		return nil, wrong("%w", err)
	}
	// minio-go would turn Amazon's names into their dual-stack form, which private endpoints do not resolve.
	client.SetS3EnableDualstack(strings.Contains(u.Host, ".dualstack."))
	return &bucket{url: text, name: name, prefix: prefix, proxy: c.Proxy, partSize: partSize, client: client}, nil
}

func (b *bucket) String() string { return b.url }

func (b *bucket) key(name string) string { return path.Join(b.prefix, name) }

// Put implements Target: an object only exists once its last part has been confirmed.
func (b *bucket) Put(ctx context.Context, name string, r io.ReaderAt, size int64) error {
	b.sweep(ctx)
	err := b.upload(ctx, b.key(name), r, size)
	if err == nil {
		return nil
	}
	if size > b.partSize {
		b.abort(ctx, name)
	}
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	return b.explain(err)
}

// abort deletes the parts of a failed upload, which would otherwise remain stored, invisible and
// at a cost. It tries repeatedly, because a part that is still on its way stays.
func (b *bucket) abort(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s3Wait/3)
	defer cancel()
	for range 3 {
		if err := b.client.RemoveIncompleteUpload(ctx, b.name, b.key(name)); err != nil && ctx.Err() != nil {
			return
		}
		sleep.For(ctx, time.Second)
	}
}

// sweep aborts uploads of programs that died, since their parts are invisible but cost money. If
// the server does not allow that, it does no harm.
func (b *bucket) sweep(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, s3Wait)
	defer cancel()
	for u := range b.client.ListIncompleteUploads(ctx, b.name, b.prefix, true) {
		name := path.Base(u.Key)
		if _, ours := ParseName(name, 0); u.Err == nil && ours && u.Key == b.key(name) && time.Since(u.Initiated) > s3Leftover {
			_ = b.client.RemoveIncompleteUpload(ctx, b.name, u.Key)
		}
	}
}

// List implements Target.
func (b *bucket) List(ctx context.Context) ([]Entry, error) {
	prefix := b.prefix
	if prefix != "" {
		prefix += "/"
	}
	var all []Entry
	for o := range b.client.ListObjects(ctx, b.name, minio.ListObjectsOptions{Prefix: prefix}) {
		if o.Err != nil {
			return nil, b.explain(o.Err)
		}
		if e, ok := ParseName(path.Base(o.Key), o.Size); ok && o.Key == b.key(e.Name) {
			all = append(all, e)
		}
	}
	newestFirst(all)
	return all, nil
}

// Open implements Target.
func (b *bucket) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	o, err := b.client.GetObject(ctx, b.name, b.key(name), minio.GetObjectOptions{})
	if err != nil {
		return nil, b.explain(err)
	}
	// Read the first byte instead of the object's metadata: only a complete answer distinguishes a
	// missing bucket from a missing key.
	r := &object{bufio.NewReader(o), o, b}
	if _, err := r.in.Peek(1); err != nil && err != io.EOF { // a refused connection wraps it
		_ = o.Close()
		if minio.ToErrorResponse(err).Code == "NoSuchKey" {
			return nil, fmt.Errorf("%w: %s in %s", ErrNotFound, name, b)
		}
		return nil, b.explain(err)
	}
	return r, nil
}

type object struct {
	in *bufio.Reader
	io.Closer
	from *bucket
}

// Read says what to do if the server goes away: a large backup takes long, and a restore begins
// again with the same command.
func (o *object) Read(p []byte) (int, error) {
	n, err := o.in.Read(p)
	if err != nil && err != io.EOF && !errors.Is(err, context.Canceled) { //nolint:errorlint // an error that wraps it is not the end
		err = exitcode.Errorf(exitcode.Failed, "%s has stopped answering: %w", o.from, err).
			WithHint("curl -I %s; once it answers, the same command again", o.from.client.EndpointURL())
	}
	return n, err
}

// Delete implements Target.
func (b *bucket) Delete(ctx context.Context, name string) error {
	return b.explain(b.client.RemoveObject(ctx, b.name, b.key(name), minio.RemoveObjectOptions{}))
}

// explain adds what to do about the server's answer.
func (b *bucket) explain(err error) error {
	if err == nil {
		return nil
	}
	failed := exitcode.Errorf(exitcode.Failed, "%s: %w", b, err)
	answer, _ := errors.AsType[minio.ErrorResponse](err)
	var certificate x509.UnknownAuthorityError
	var network net.Error
	server := "" // on a new machine nothing says which one it is
	if b.client.EndpointURL().String() == amazon {
		server = "; this was Amazon's answer. For another server: export AWS_ENDPOINT_URL_S3=https://HOST"
	}
	switch {
	case answer.StatusCode == http.StatusInsufficientStorage, answer.Code == "QuotaExceeded", answer.Code == "XMinioStorageFull":
		return exitcode.Errorf(exitcode.Failed, "%s: %w: %w", b, ErrFull, err).
			WithHint("free some space there, or keep fewer backups: reduce etcd.backup.keep, then hactl backup prune")
	case answer.Code == "NoSuchBucket":
		return failed.WithHint("create the bucket %s, or correct etcd.backup.to%s", b.name, server)
	case answer.Code == "RequestTimeTooSkewed":
		return failed.WithHint("this machine's clock is wrong: timedatectl")
	case answer.Code == "InvalidAccessKeyId", answer.Code == "SignatureDoesNotMatch", answer.Code == "AccessDenied",
		answer.StatusCode == http.StatusForbidden:
		return failed.WithHint("check the keys (etcd.backup.s3.credentialsFile, or the AWS environment variables) and their permissions for %s%s", b.name, server)
	case errors.As(err, &certificate):
		return failed.WithHint("etcd.backup.s3.caFile must name an existing file with the server's CA; on a new machine: export AWS_CA_BUNDLE=FILE")
	case errors.As(err, &network) && b.proxy != "":
		return failed.WithHint("check that it answers here: curl -I --proxy %s %s; a proxy's login is proxy_user and proxy_password in the credentials file",
			b.proxy, b.client.EndpointURL())
	case errors.As(err, &network), errors.Is(err, errStalled):
		return failed.WithHint("check that it answers here: curl -I %s; its address is etcd.backup.s3.endpoint, a proxy is etcd.backup.s3.proxy",
			b.client.EndpointURL())
	}
	return failed.WithHint("check the server's address and keys in etcd.backup.s3 of the configuration")
}
