package images

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/test/hosts"
)

// Mirror is the lab's registry, as images.mirror names it.
const Mirror = "http://" + registryAddress

const registryAddress = "10.245.1.1:5000"

// Registry is Debian's docker-registry at the lab's own end of its network. It has each image under
// its repository, whichever registry its name begins with.
type Registry struct{ client *http.Client }

// OpenRegistry returns the registry that StartRegistry has started in a lab.
func OpenRegistry(lab *hosts.Lab) *Registry {
	return &Registry{&http.Client{Transport: &http.Transport{DialContext: lab.DialContext, DisableKeepAlives: true}}}
}

// StartRegistry starts an empty registry, which ends with the lab.
func StartRegistry(ctx context.Context, lab *hosts.Lab) (*Registry, error) {
	tree, err := hosts.Unpacked(ctx, tools())
	if err != nil {
		return nil, err
	}
	config := filepath.Join(lab.Dir(), "registry.yaml")
	text := fmt.Sprintf("{version: 0.1, http: {addr: %q}, storage: {filesystem: {rootdirectory: %q}}, log: {level: warn}}",
		registryAddress, filepath.Join(lab.Dir(), "registry"))
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		return nil, err
	}
	ended, err := lab.Serve(filepath.Join(tree, "usr/bin/docker-registry"), "serve", config)
	if err != nil {
		return nil, err
	}
	r := OpenRegistry(lab)
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		if _, err = r.do(ctx, http.MethodGet, Mirror+"/v2/", nil); err == nil {
			return r, nil
		}
		select {
		case err := <-ended:
			return nil, err
		case <-ctx.Done():
			return nil, errors.Join(err, context.Cause(ctx))
		case <-tick.C:
		}
	}
}

// Push builds images and uploads them.
func (r *Registry) Push(ctx context.Context, images ...Image) error {
	built, err := Build(ctx, images...)
	if err != nil {
		return err
	}
	for _, i := range built {
		if err := r.push(ctx, i); err != nil {
			return fmt.Errorf("push %s: %w", i.Name, err)
		}
	}
	return nil
}

func (r *Registry) push(ctx context.Context, i Built) error {
	repository, tag, err := split(i.Name)
	if err != nil {
		return err
	}
	base := Mirror + "/v2/" + repository
	for _, d := range i.blobs {
		if _, err := r.do(ctx, http.MethodHead, base+"/blobs/"+d.Digest, nil); err == nil {
			continue
		}
		upload, err := r.do(ctx, http.MethodPost, base+"/blobs/uploads/", nil)
		if err != nil {
			return err
		}
		if _, err := r.do(ctx, http.MethodPut, upload+"&digest="+d.Digest, &d); err != nil {
			return err
		}
	}
	_, err = r.do(ctx, http.MethodPut, base+"/manifests/"+tag, &i.manifest)
	return err
}

// do sends a request, with a blob unless that is nil, and returns the Location of the response.
func (r *Registry) do(ctx context.Context, method, url string, blob *descriptor) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return "", err
	}
	if blob != nil {
		if req.Body, err = os.Open(blob.file); err != nil {
			return "", err
		}
		req.ContentLength = blob.Size
		req.Header.Set("Content-Type", blob.MediaType)
	}
	resp, err := r.client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusMultipleChoices {
		text, _ := io.ReadAll(resp.Body)
		return "", fmt.Errorf("%s %s: %s: %s", method, url, resp.Status, text)
	}
	return resp.Header.Get("Location"), nil
}
