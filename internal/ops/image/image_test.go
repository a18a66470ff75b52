package image

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"google.golang.org/grpc"
	criapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/images"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestList(t *testing.T) {
	names := func(c *config.Cluster, s Selection) string { return fmt.Sprint(must(List(c, s))) }
	if got := names(config.Default(), Selection{}); got != "[{"+images.Pause+" }]" {
		t.Errorf("without add-ons: %s", got)
	}
	c := must(config.Parse("c", []byte("apiVersion: hactl/v1\nkind: Cluster\nname: p\nmasters: [{name: m, address: 10.0.0.1}]\n"+
		"addons: {metrics: {enabled: false}}\nimages: {mirror: 'http://mirror:5000/k8s/'}")))
	got := names(c, Selection{Images: []string{"busybox", "docker.io/library/busybox:latest"}, Kubernetes: "v1.35.1"})
	for want, n := range map[string]int{
		"{docker.io/library/busybox:latest mirror:5000/k8s/library/busybox:latest}": 1, "mirror:5000/k8s/kube-proxy:v1.35.1": 1,
		"mirror:5000/k8s/pause:": 1, "mirror:5000/k8s/coredns/coredns:": 1, "metrics-server": 0,
	} {
		if strings.Count(got, want) != n {
			t.Errorf("want %s %d times in %s", want, n, got)
		}
	}
	if got := names(c, Selection{Addons: []string{"metrics"}}); !strings.Contains(got, "metrics-server") || strings.Contains(got, "v1.35.1") {
		t.Errorf("with metrics: %s", got)
	}
	for _, s := range []Selection{{Addons: []string{"logs"}}, {Images: []string{"Not/Valid:"}}, {Kubernetes: "latest"}} {
		if _, err := List(c, s); err == nil {
			t.Errorf("%+v is accepted", s)
		}
	}
}

// registry has the image k8s/app:1 for two architectures, and wants a login.
type registry struct {
	blobs  map[string]oci.Descriptor // by digest or tag, with Data
	index  oci.Descriptor
	spoil  atomic.Int32 // how many more layers are sent damaged
	bundle BundleOptions
}

func (r *registry) add(mediaType string, v any) oci.Descriptor {
	data, raw := v.([]byte)
	if !raw {
		data = must(json.Marshal(v))
	}
	d := oci.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(data), Size: int64(len(data))}
	r.blobs[d.Digest.String()] = oci.Descriptor{MediaType: mediaType, Digest: d.Digest, Data: data}
	return d
}

func (r *registry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	d, ok := r.blobs[path.Base(req.URL.Path)]
	switch user, password, _ := req.BasicAuth(); {
	case user+":"+password != "me:secret":
		w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
		w.WriteHeader(http.StatusUnauthorized)
		return
	case !ok || !strings.HasPrefix(req.URL.Path, "/v2/k8s/app/"):
		http.NotFound(w, req)
		return
	case d.MediaType == oci.MediaTypeImageLayer && r.spoil.Add(-1) >= 0:
		d.Data = bytes.ToUpper(d.Data)
	}
	w.Header().Set("Content-Type", d.MediaType)
	w.Header().Set("Content-Length", fmt.Sprint(len(d.Data)))
	w.Header().Set("Docker-Content-Digest", d.Digest.String())
	_, _ = w.Write(d.Data)
}

func newRegistry(t *testing.T) *registry {
	t.Helper()
	r := &registry{blobs: map[string]oci.Descriptor{}}
	var variants []oci.Descriptor
	for _, arch := range []string{"arm64", "amd64"} {
		platform := &oci.Platform{OS: "linux", Architecture: arch}
		d := r.add(oci.MediaTypeImageManifest, oci.Manifest{
			Config: r.add(oci.MediaTypeImageConfig, platform), Layers: []oci.Descriptor{r.add(oci.MediaTypeImageLayer, []byte("layer for "+arch))},
		})
		d.Platform = platform
		variants = append(variants, d)
	}
	r.index = r.add(oci.MediaTypeImageIndex, oci.Index{Manifests: variants})
	r.blobs["1"] = r.blobs[r.index.Digest.String()]
	server := httptest.NewServer(r)
	t.Cleanup(server.Close)
	docker := t.TempDir()
	t.Setenv("DOCKER_CONFIG", docker)
	write(t, filepath.Join(docker, "config.json"), fmt.Appendf(nil, `{"auths": {%q: {"auth": %q}}}`, server.Listener.Addr(), base64.StdEncoding.EncodeToString([]byte("me:secret"))))
	r.bundle = BundleOptions{
		File: filepath.Join(t.TempDir(), "images.tar"), Arch: runtime.GOARCH, Progress: io.Discard,
		Images:  []Image{{Name: "example.test/app:1"}, {Name: "example.test/app@" + r.index.Digest.String()}},
		From:    config.Images{Mirror: server.URL + "/k8s"},
		Confirm: func(string) (bool, error) { return true, nil },
	}
	return r
}

func TestABundleComesFromTheNextMirror(t *testing.T) {
	r, empty := newRegistry(t), httptest.NewServer(http.NotFoundHandler())
	defer empty.Close()
	r.bundle.From = config.Images{Mirrors: map[string][]string{"example.test": {empty.URL, r.bundle.From.Mirror}}, NoFallback: true}
	if size := must(Bundle(t.Context(), r.bundle)); size == 0 {
		t.Error("the bundle is empty")
	}
}

func TestABundleLogsInWhereItIsRedirected(t *testing.T) {
	r := newRegistry(t)
	registry := r.bundle.From.Mirror
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.Header.Get("Authorization") != "" {
			t.Error("the login went to another server")
		}
		http.Redirect(w, req, strings.Replace(registry, "/k8s", "/v2/k8s", 1)+strings.TrimPrefix(req.URL.Path, "/v2"), http.StatusTemporaryRedirect)
	}))
	defer front.Close()
	r.bundle.From.Mirror = front.URL
	if size := must(Bundle(t.Context(), r.bundle)); size == 0 {
		t.Error("the bundle is empty")
	}
}

func TestARedirectSendsNoLoginInTheClear(t *testing.T) {
	manifest := strings.TrimSuffix(newRegistry(t).bundle.From.Mirror, "/k8s") + "/v2/k8s/app/manifests/1"
	front := httptest.NewTLSServer(http.RedirectHandler(manifest, http.StatusTemporaryRedirect))
	defer front.Close()
	client := must(newClient()).(following)
	client.Client.Client = front.Client()
	resp := must(client.Do(must(http.NewRequestWithContext(t.Context(), http.MethodGet, front.URL, nil))))
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusUnauthorized {
		t.Errorf("the registry without TLS says %s, so it got the login", resp.Status)
	}
}

func TestWhichRedirectsMayLogIn(t *testing.T) {
	for redirect, want := range map[string]bool{
		"https://a.test https://b.test":          true,
		"http://a.test https://b.test":           true,
		"http://a.test:5000 https://a.test:5000": true,
		"http://a.test http://a.test:5000":       true,
		"https://a.test https://a.test/other":    false, // auth.Client has tried that
		"http://a.test http://a.test/other":      false,
		"https://a.test http://a.test:5000":      false,
		"https://a.test http://b.test":           false,
		"http://a.test http://b.test:5000":       false,
	} {
		asked, target, _ := strings.Cut(redirect, " ")
		if got := mayLogIn(must(url.Parse(asked)), must(url.Parse(target))); got != want {
			t.Errorf("from %s to %s: %t", asked, target, got)
		}
	}
}

func TestCollisions(t *testing.T) {
	got := Collisions([]Image{{"a.test/app:1", "m/app:1"}, {"b.test/app:1", "m/app:1"}, {"b.test/app:2", "m/app:2"}, {"c.test/x", ""}, {"d.test/x", ""}})
	if len(got) != 1 || !strings.HasPrefix(got[0], "a.test/app:1 and b.test/app:1 are both m/app:1") {
		t.Error(got)
	}
}

func write(t *testing.T, name string, data []byte) string {
	t.Helper()
	if err := os.WriteFile(name, data, 0o700); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestABundleHasOneArchitectureAndSurvivesABrokenDownload(t *testing.T) {
	r := newRegistry(t)
	must(Bundle(t.Context(), r.bundle))
	first := must(os.ReadFile(r.bundle.File))
	r.spoil.Store(blobAttempts - 1)
	must(Bundle(t.Context(), r.bundle))
	if !bytes.Equal(first, must(os.ReadFile(r.bundle.File))) || bytes.Count(first, []byte("layer for")) != 1 {
		t.Error("the bundles differ, or have other layers than one")
	}
	got := must(Import(t.Context(), ImportOptions{Files: []string{r.bundle.File}, DryRun: true, Progress: io.Discard}))
	if !slices.Equal(got.Names, []string{r.bundle.Images[0].Name, r.bundle.Images[1].Name}) {
		t.Errorf("it has %v", got.Names)
	}
}

func TestAFailedBundleLeavesTheOldFile(t *testing.T) {
	for want, harm := range map[string]func(*registry){
		"mismatched digest": func(r *registry) { r.spoil.Store(blobAttempts) },
		"example.test/gone:2": func(r *registry) {
			r.bundle.Images = []Image{{Name: "example.test/gone:1"}, {Name: "example.test/gone:2"}}
		},
		"unknown architecture": func(r *registry) { r.bundle.Arch = "x86" },
		"declined": func(r *registry) {
			r.bundle.Confirm = func(string) (bool, error) { return false, fmt.Errorf("declined") }
		},
	} {
		r := newRegistry(t)
		write(t, r.bundle.File, []byte("old"))
		harm(r)
		_, err := Bundle(t.Context(), r.bundle)
		if left := must(os.ReadDir(filepath.Dir(r.bundle.File))); !strings.Contains(fmt.Sprint(err), want) || len(left) != 1 || string(must(os.ReadFile(r.bundle.File))) != "old" {
			t.Errorf("%v, with %v left; want %q", err, left, want)
		}
	}
}

// tarOf takes names and contents.
func tarOf(files ...string) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for file := range slices.Chunk(files, 2) {
		must(0, w.WriteHeader(&tar.Header{Name: file[0], Size: int64(len(file[1]))}))
		must(io.WriteString(w, file[1]))
	}
	must(0, w.Close())
	return b.Bytes()
}

// saved is an archive of docker save.
func saved(arch, tags string) []byte {
	return tarOf("./a/layer.tar", strings.Repeat("x", 2000), "c.json", `{"os":"linux","architecture":"`+arch+`","config":{"Env":[]}}`,
		"manifest.json", `[{"Config":"c.json","RepoTags":`+tags+`,"Layers":["a/layer.tar"]}]`)
}

func zipped(data []byte) []byte {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	must(z.Write(data))
	must(0, z.Close())
	return b.Bytes()
}

// pinning is containerd's image service, which pins what the fake ctr was asked to.
type pinning struct {
	criapi.UnimplementedImageServiceServer
	calls   string // the file in which ctr notes its arguments
	ignores bool   // like 1.6.20
}

func (*pinning) ImageFsInfo(context.Context, *criapi.ImageFsInfoRequest) (*criapi.ImageFsInfoResponse, error) {
	id := &criapi.FilesystemIdentifier{Mountpoint: "/var/lib/containerd/io.containerd.snapshotter.v1.zfs"}
	return &criapi.ImageFsInfoResponse{ImageFilesystems: []*criapi.FilesystemUsage{{FsId: id}}}, nil
}

func (p *pinning) ImageStatus(_ context.Context, r *criapi.ImageStatusRequest) (*criapi.ImageStatusResponse, error) {
	calls, err := os.ReadFile(p.calls)
	labelled := strings.Contains(string(calls), "k8s.io images label "+r.GetImage().GetImage()+" io.cri-containerd.pinned=pinned")
	return &criapi.ImageStatusResponse{Image: &criapi.Image{Pinned: labelled && !p.ignores}}, err
}

// fakeRuntime returns options for a ctr that writes the files "calls" and "stdin" in dir.
func fakeRuntime(t *testing.T, ignoresPins bool) (o ImportOptions, dir string) {
	t.Helper()
	dir = must(os.MkdirTemp("/tmp", "ctr")) // a socket's path must be short
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	write(t, filepath.Join(dir, "ctr"), []byte("#!/bin/sh\ncd "+dir+"\necho \"$@\" >> calls\ncat >> stdin\n"))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	t.Setenv("TMPDIR", dir)
	o = ImportOptions{Socket: filepath.Join(dir, "s"), Files: []string{"-"}, Progress: io.Discard}
	server, listener := grpc.NewServer(), must(net.Listen("unix", o.Socket))
	criapi.RegisterImageServiceServer(server, &pinning{calls: filepath.Join(dir, "calls"), ignores: ignoresPins})
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return o, dir
}

func TestImportUnpacksAndSaysWhetherItPinned(t *testing.T) {
	archive := saved(runtime.GOARCH, `["app:1"]`)
	for i, file := range [][]byte{archive, zipped(archive), must(zstd.NewWriter(nil)).EncodeAll(archive, nil)} {
		old := i == 0
		o, dir := fakeRuntime(t, old)
		o.Stdin = bytes.NewReader(file)
		got, err := Import(t.Context(), o)
		if err != nil || !slices.Equal(got.Names, []string{"docker.io/library/app:1"}) || (got.Unpinned != "") != old {
			t.Fatalf("%d: %+v, %v", i, got, err)
		}
		if calls := string(must(os.ReadFile(filepath.Join(dir, "calls")))); !strings.Contains(calls, "--snapshotter zfs -") || !bytes.Equal(must(os.ReadFile(filepath.Join(dir, "stdin"))), archive) {
			t.Errorf("%d: ctr got another archive, or other arguments:\n%s", i, calls)
		}
	}
}

func TestEveryCtrUnpacksForAnotherSnapshotter(t *testing.T) {
	const help = `*--help) echo '   --local   Run import locally';; `
	for release, answers := range map[string]string{
		"1.6": `*--local*) echo 'flag provided but not defined: -local' >&2; exit 1;;`,
		"1.7": help,
		"2":   help + `*--local*) ;; *import*) echo 'no unpack platforms defined' >&2; exit 1;;`,
	} {
		o, dir := fakeRuntime(t, false)
		write(t, filepath.Join(dir, "ctr"), []byte("#!/bin/sh\necho \"$@\" >> "+dir+"/calls\ncat > /dev/null\ncase \"$*\" in "+answers+" esac\n"))
		o.Stdin = bytes.NewReader(saved(runtime.GOARCH, `["app:1"]`))
		if _, err := Import(t.Context(), o); err != nil {
			t.Errorf("ctr %s: %v", release, err)
		}
		if flags := importLocally(t.Context(), "overlayfs"); flags != nil {
			t.Errorf("ctr %s gets %v for the default snapshotter", release, flags)
		}
	}
}

func TestABadArchiveImportsNothing(t *testing.T) {
	good := saved(runtime.GOARCH, `["app:1"]`)
	for want, bad := range map[string][]byte{
		"neither oci-layout nor":   nil,
		"not a tar archive":        bytes.Repeat([]byte("text\n"), 200),
		"unexpected EOF":           good[:1000],
		"xz -dc":                   []byte("\xfd7zXZ\x00"),
		`for "linux/s390x"`:        saved("s390x", `["app:1"]`),
		"by name, not by ID":       saved(runtime.GOARCH, "null"),
		"not the name of an image": saved(runtime.GOARCH, `["--all"]`),
		"does not have its digest": tarOf("blobs/sha256/"+digest.FromString("a").Encoded(), "b"),
		`"index.json" is missing`:  tarOf("oci-layout", "{}"),
	} {
		o, dir := fakeRuntime(t, false)
		o.Files = []string{write(t, filepath.Join(dir, "good.tar"), good), write(t, filepath.Join(dir, "bad.tar"), bad)}
		_, err := Import(t.Context(), o)
		if _, statErr := os.Stat(filepath.Join(dir, "calls")); !strings.Contains(fmt.Sprint(err), want) || statErr == nil {
			t.Errorf("%v, want %q without a call of ctr", err, want)
		}
	}
}

func FuzzArchive(f *testing.F) {
	f.Add(saved("amd64", `["app:1"]`))
	f.Add(tarOf("oci-layout", "{}", "index.json", `{"manifests":[{"digest":"a:b","annotations":{"io.containerd.image.name":"a"}}]}`, "blobs/a/b", `{"manifests":[{}]}`))
	f.Add(append(saved("amd64", `["a:1"]`), zipped(saved("amd64", `["b:1"]`))...))
	f.Fuzz(func(t *testing.T, data []byte) {
		all, err := readArchive(t.Context(), bytes.NewReader(data))
		if err != nil {
			return
		}
		if l, err := all.list("amd64"); err == nil && len(l.images) == 0 {
			t.Error("neither names nor an error")
		}
	})
}
