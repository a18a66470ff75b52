package image

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/distribution/reference"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/content"
	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/credentials"
	"oras.land/oras-go/v2/registry/remote/retry"

	"github.com/hactl/hactl/internal/base/proxy"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/config"
)

const (
	// nameAnnotation has an image's whole name in an archive's index.
	nameAnnotation = "io.containerd.image.name"

	maxDocument = 4 << 20     // the size of an index, a manifest or a configuration
	idleTimeout = time.Minute // how long a registry may send nothing
)

// document has the fields of indexes, manifests and configurations, in OCI's and Docker's formats.
type document struct {
	Manifests []oci.Descriptor `json:"manifests"` // an index
	Config    oci.Descriptor   `json:"config"`    // a manifest
	Layers    []oci.Descriptor `json:"layers"`
	oci.Platform
}

// fits reports whether every Linux machine of the architecture can run an image.
func fits(p *oci.Platform, arch string) bool {
	return p != nil && p.OS == "linux" && p.Architecture == arch && slices.Contains([]string{"", "v1", "v8"}, p.Variant)
}

// newClient returns a client with Docker's credentials and the environment's proxy.
func newClient() (remote.Client, error) {
	client := &auth.Client{Cache: auth.NewCache()}
	client.SetUserAgent("hactl/" + version.Release)
	dialer := net.Dialer{Timeout: 15 * time.Second}
	client.Client = &http.Client{Transport: retry.NewTransport(&http.Transport{
		Proxy: proxy.Config{}.For,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dialer.DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return idleTimeoutConn{conn}, nil
		},
		IdleConnTimeout: idleTimeout / 2,
	})}
	store, err := credentials.NewStoreFromDocker(credentials.StoreOptions{})
	if err != nil {
		return nil, fmt.Errorf("read Docker's credentials: %w", err)
	}
	client.Credential = credentials.Credential(store)
	return following{client}, nil
}

// following logs in at a registry that another one redirects to, with the credentials for that registry.
// auth.Client only answers the challenges of the host that it has asked.
type following struct{ *auth.Client }

// Do sends a request without a body.
func (f following) Do(req *http.Request) (*http.Response, error) {
	resp, err := f.Client.Do(req)
	if err != nil || resp.StatusCode != http.StatusUnauthorized {
		return resp, err
	}
	target := resp.Request.URL
	if !mayLogIn(req.URL, target) {
		return resp, nil
	}
	resp.Body.Close()
	again := req.Clone(req.Context())
	again.URL, again.Host = target, target.Host
	return f.Client.Do(again)
}

// mayLogIn reports whether a redirect has led to another server that can be trusted with its login. Without TLS, that
// is only a machine that the user has chosen to ask without TLS.
func mayLogIn(asked, target *url.URL) bool {
	if target.Scheme == "https" {
		return asked.Scheme != "https" || asked.Host != target.Host
	}
	return asked.Scheme == "http" && asked.Hostname() == target.Hostname() && asked.Port() != target.Port()
}

// idleTimeoutConn fails a read that gets nothing for idleTimeout. A download as a whole may take any time.
type idleTimeoutConn struct{ net.Conn }

func (c idleTimeoutConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(idleTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

// found is an image in a registry.
type found struct {
	name  string
	repo  *remote.Repository
	root  oci.Descriptor   // for the archive's index
	blobs []oci.Descriptor // all that it consists of
}

// findAnywhere tries an image's sources in the order in which nodes do.
func findAnywhere(ctx context.Context, client remote.Client, from config.Images, ref reference.Named, arch string) (*found, error) {
	sources, itself, err := from.Sources(reference.Domain(ref))
	if itself {
		sources = append(sources, nil)
	}
	for _, mirror := range sources {
		f, failed := find(ctx, client, mirror, ref, arch)
		if failed == nil {
			return f, nil
		}
		err = errors.Join(err, failed)
	}
	return nil, err
}

// find looks up what an image consists of on one architecture.
func find(ctx context.Context, client remote.Client, mirror *url.URL, ref reference.Named, arch string) (*found, error) {
	source := ref.String()
	if mirror != nil {
		source = mirrored(ref, mirror)
	}
	repo, err := remote.NewRepository(source)
	if err != nil {
		return nil, err
	}
	repo.Client, repo.PlainHTTP = client, mirror != nil && mirror.Scheme == "http"
	f := &found{name: ref.String(), repo: repo}
	if f.root, err = repo.Resolve(ctx, repo.Reference.Reference); err != nil {
		return nil, err
	}
	doc, err := f.read(ctx, f.root)
	if err != nil {
		return nil, err
	}
	if len(doc.Manifests) > 0 {
		i := slices.IndexFunc(doc.Manifests, func(d oci.Descriptor) bool { return fits(d.Platform, arch) })
		if i < 0 {
			return nil, fmt.Errorf("it has no variant for linux/%s", arch)
		}
		one := doc.Manifests[i]
		// A digest names the index, which must then stay. Otherwise it would only refer to what is left out.
		if _, byDigest := ref.(reference.Digested); !byDigest {
			f.root, f.blobs = one, nil
		}
		if doc, err = f.read(ctx, one); err != nil {
			return nil, err
		}
	}
	if doc.Config.Digest == "" {
		return nil, errors.New("it is not an image in the format of OCI or of Docker's schema 2")
	}
	f.blobs = append(f.blobs, doc.Layers...)
	if doc, err = f.read(ctx, doc.Config); err != nil {
		return nil, err
	}
	if doc.OS != "linux" || doc.Architecture != arch {
		return nil, fmt.Errorf("it is for %q, not for linux/%s", doc.OS+"/"+doc.Architecture, arch)
	}
	for _, d := range f.blobs {
		if err := d.Digest.Validate(); err != nil { // it becomes a file's name
			return nil, fmt.Errorf("digest %q: %w", d.Digest, err)
		}
	}
	f.root.Annotations = map[string]string{nameAnnotation: f.name, oci.AnnotationRefName: f.name}
	return f, nil
}

// read fetches a part of the image, and notes it.
func (f *found) read(ctx context.Context, d oci.Descriptor) (doc document, err error) {
	if d.Size > maxDocument {
		return doc, fmt.Errorf("%s has %d bytes; at most %d are read", d.Digest, d.Size, maxDocument)
	}
	text, err := content.FetchAll(ctx, f.repo, d)
	if err != nil {
		return doc, err
	}
	f.blobs = append(f.blobs, d)
	return doc, json.Unmarshal(text, &doc)
}
