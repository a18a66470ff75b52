package backup

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/pem"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/must"
)

// objects is a fake S3 server with Object Lock, which demands Content-MD5; test/faults/backups
// uses a real one. If fail is not nil, it answers the request instead.
type objects struct {
	mu   sync.Mutex
	all  map[string][]byte // by bucket/key
	fail func(w http.ResponseWriter, r *http.Request) bool
}

func (o *objects) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.fail != nil && o.fail(w, r) {
		return
	}
	name, query := strings.TrimPrefix(r.URL.Path, "/"), r.URL.Query()
	data, there := o.all[name]
	switch {
	case query.Has("uploads") && r.Method == http.MethodPost:
		fmt.Fprint(w, `<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>`)
	case r.Method == http.MethodPost:
		var done struct{ Part []struct{ PartNumber string } }
		_ = xml.NewDecoder(r.Body).Decode(&done) // the object is empty then
		for _, p := range done.Part {
			o.all[name] = append(o.all[name], o.all[name+p.PartNumber]...)
			delete(o.all, name+p.PartNumber)
		}
		fmt.Fprint(w, `<CompleteMultipartUploadResult><Bucket>bucket</Bucket></CompleteMultipartUploadResult>`)
	case query.Has("uploads"):
		fmt.Fprint(w, `<ListMultipartUploadsResult></ListMultipartUploadsResult>`)
	case query.Get("list-type") == "2":
		o.list(w, strings.TrimSuffix(name, "/")+"/", query.Get("prefix"))
	case r.Method == http.MethodPut:
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return // truncated: nothing is stored
		}
		if sum := md5.Sum(body); r.Header.Get("Content-MD5") != base64.StdEncoding.EncodeToString(sum[:]) {
			refuse(w, http.StatusBadRequest, "InvalidRequest")
			return
		}
		o.all[name+query.Get("partNumber")] = body
		w.Header().Set("ETag", `"x"`)
	case r.Method == http.MethodDelete:
		delete(o.all, name)
		w.WriteHeader(http.StatusNoContent)
	case !there:
		refuse(w, http.StatusNotFound, "NoSuchKey")
	default:
		w.Header().Set("ETag", `"x"`)
		http.ServeContent(w, r, "", time.Unix(1, 0), bytes.NewReader(data))
	}
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, `<Error><Code>%s</Code><Message>no</Message></Error>`, code)
}

func (o *objects) list(w io.Writer, bucket, prefix string) {
	type object struct {
		Key  string
		Size int
	}
	var result struct {
		XMLName  xml.Name `xml:"ListBucketResult"`
		Contents []object
	}
	for name, data := range o.all {
		if key, ok := strings.CutPrefix(name, bucket+prefix); ok && !strings.Contains(key, "/") {
			result.Contents = append(result.Contents, object{prefix + key, len(data)})
		}
	}
	slices.SortFunc(result.Contents, func(a, b object) int { return strings.Compare(a.Key, b.Key) })
	_ = xml.NewEncoder(w).Encode(result) // a client that disconnects is not an error
}

func serveObjects(t *testing.T) (*objects, Target) {
	t.Helper()
	o, settings := startObjects(t)
	return o, openBucket(t, "s3://bucket/größe x/prod", settings)
}

func openBucket(t *testing.T, url string, settings S3) Target {
	t.Helper()
	return must.Get(NewTarget(url, Options{S3: settings}))(t)
}

func startObjects(t *testing.T) (*objects, S3) {
	t.Helper()
	o := &objects{all: map[string][]byte{}}
	server := httptest.NewTLSServer(o)
	t.Cleanup(server.Close)
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	return o, S3{Endpoint: server.URL, Region: "r", CAFile: fileWith(t, string(cert)), CredentialsFile: fileWith(t, cleanKeys), PathStyle: true}
}

func TestBucket(t *testing.T) {
	o, p := serveObjects(t)
	o.all["bucket/größe x/production/"+nameAt(7)] = []byte("another prefix")
	conform(t, p)
}

// Errors of the server come with a hint.
func TestBucketRefuses(t *testing.T) {
	o, p := serveObjects(t)
	for code, c := range map[string]struct {
		status int
		hint   string
		is     error
	}{
		"NoSuchBucket": {404, "create the bucket bucket", nil}, "AccessDenied": {403, "check the keys", nil}, "SignatureDoesNotMatch": {403, "check the keys", nil},
		"RequestTimeTooSkewed": {403, "clock", nil}, "QuotaExceeded": {403, "etcd.backup.keep", ErrFull}, "Any": {507, "etcd.backup.keep", ErrFull},
	} {
		o.fail = func(w http.ResponseWriter, _ *http.Request) bool { refuse(w, c.status, code); return true }
		err := p.Put(t.Context(), nameAt(1), strings.NewReader("x"), 1)
		if !strings.Contains(exitcode.HintOf(err), c.hint) || c.is != nil && !errors.Is(err, c.is) {
			t.Errorf("%s: %v", code, err)
		}
	}
}

// On a new machine nothing says whose bucket it is. Nobody is asked here.
func TestAmazonIsNamed(t *testing.T) {
	t.Setenv("AWS_ENDPOINT_URL_S3", "")
	t.Setenv("AWS_ENDPOINT_URL", "")
	t.Setenv("AWS_ACCESS_KEY_ID", "a")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "b")
	p := must.Get(NewTarget("s3://bucket/prod", Options{}))(t)
	for _, code := range []string{"NoSuchBucket", "InvalidAccessKeyId", "AccessDenied"} {
		if err := p.(*bucket).explain(minio.ErrorResponse{Code: code}); !strings.Contains(exitcode.HintOf(err), "export AWS_ENDPOINT_URL_S3=") {
			t.Errorf("%s: %v", code, err)
		}
	}
}

// Nobody is asked here.
func TestAnEndpointsPathIsNotDropped(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "a")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "b")
	for _, variable := range []string{"AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"} {
		t.Setenv("AWS_ENDPOINT_URL_S3", "")
		for path, refused := range map[string]bool{"/storage/v1/s3": true, "/bucket/prod": true, "/": false, "/bucket/": false} {
			t.Setenv(variable, "http://127.0.0.1:9000"+path)
			_, err := NewTarget("s3://bucket/prod", Options{})
			if (err != nil) != refused || strings.Contains(fmt.Sprint(err), "has the path "+path) != refused {
				t.Errorf("%s with %s: %v", variable, path, err)
			}
		}
	}
}

// A server that goes away in the middle of a backup is not a damaged backup: the error says how to
// go on.
func TestBucketGoesAwayMeanwhile(t *testing.T) {
	o, p := serveObjects(t)
	data := bytes.Repeat([]byte("0123456789abcdef"), 1<<16)
	must.Do(t, p.Put(t.Context(), nameAt(1), bytes.NewReader(data), int64(len(data))))
	o.fail = func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodGet || r.URL.Query().Has("list-type") {
			return false
		}
		w.Header().Set("ETag", `"x"`)
		w.Header().Set("Last-Modified", time.Unix(1, 0).UTC().Format(http.TimeFormat))
		w.Header().Set("Content-Length", fmt.Sprint(len(data)))
		_, _ = w.Write(data[:len(data)/2])
		panic(http.ErrAbortHandler)
	}
	r := must.Get(p.Open(t.Context(), nameAt(1)))(t)
	defer r.Close()
	n, err := io.Copy(io.Discard, r)
	if n == 0 || n >= int64(len(data)) || !strings.Contains(exitcode.HintOf(err), "the same command again") {
		t.Errorf("after %d of %d bytes: %v", n, len(data), err)
	}
	o.fail = func(http.ResponseWriter, *http.Request) bool { panic(http.ErrAbortHandler) }
	if _, err := p.Open(t.Context(), nameAt(1)); !strings.Contains(exitcode.HintOf(err), "curl -I") {
		t.Errorf("without an answer: %v", err)
	}
}

func TestBucketTakesParts(t *testing.T) {
	o, p := serveObjects(t)
	p.(*bucket).partSize = 10
	for n, data := range []string{"one part..", "two parts, both full", "three parts, the last short"} {
		must.Do(t, p.Put(t.Context(), nameAt(n), strings.NewReader(data), int64(len(data))))
		if got := o.all["bucket/größe x/prod/"+nameAt(n)]; string(got) != data {
			t.Errorf("stored %q, want %q", got, data)
		}
	}
}

func TestBucketListsWhatItStored(t *testing.T) {
	for _, prefix := range []string{"a//b", "/a/b//", "a/./b", "a/c/../b"} {
		o, settings := startObjects(t)
		p := openBucket(t, "s3://bucket/"+prefix, settings)
		must.Do(t, p.Put(t.Context(), nameAt(1), strings.NewReader("x"), 1))
		if all, err := p.List(t.Context()); err != nil || len(all) != 1 || o.all["bucket/a/b/"+nameAt(1)] == nil {
			t.Errorf("%s: listed %v, %v; stored %q", prefix, all, err, o.all)
		}
	}
}

// The files that the configuration names are in the backup, and a new machine does not have them yet.
func TestBucketFromANewMachine(t *testing.T) {
	withoutAWS(t)
	_, settings := startObjects(t)
	t.Setenv("AWS_CA_BUNDLE", settings.CAFile)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", settings.CredentialsFile)
	settings.CAFile, settings.CredentialsFile = filepath.Join(t.TempDir(), "ca.crt"), filepath.Join(t.TempDir(), "keys")
	if _, err := openBucket(t, "s3://bucket/prod", settings).List(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestBucketBehindAProxy(t *testing.T) {
	server := httptest.NewServer(&objects{})
	defer server.Close()
	var passed atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Proxy-Authorization") == "Basic "+base64.StdEncoding.EncodeToString([]byte("me:p@ss")) {
			passed.Add(1)
		}
		(&httputil.ReverseProxy{Rewrite: func(*httputil.ProxyRequest) {}}).ServeHTTP(w, r)
	}))
	defer proxy.Close()
	keys := fileWith(t, cleanKeys+"proxy_user = me\nproxy_password = p@ss\n")
	p := openBucket(t, "s3://bucket/prod", S3{Endpoint: server.URL, Region: "r", CredentialsFile: keys, Proxy: proxy.URL})
	if _, err := p.List(t.Context()); err != nil || passed.Load() == 0 {
		t.Errorf("%d requests came through the proxy with its password: %v", passed.Load(), err)
	}
}

// With a region, signing a URL sends no request.
func TestAmazonIsCalledByItsPlainName(t *testing.T) {
	for endpoint, want := range map[string]string{
		amazon:                               "bucket.s3.eu-west-1.amazonaws.com",
		"https://s3.eu-west-1.amazonaws.com": "bucket.s3.eu-west-1.amazonaws.com",
		"https://s3.dualstack.eu-west-1.amazonaws.com": "bucket.s3.dualstack.eu-west-1.amazonaws.com",
	} {
		p := openBucket(t, "s3://bucket/prod", S3{Endpoint: endpoint, Region: "eu-west-1", CredentialsFile: fileWith(t, cleanKeys)})
		if u, err := p.(*bucket).client.PresignedGetObject(t.Context(), "bucket", "x", time.Hour, nil); err != nil || u.Host != want {
			t.Errorf("%s: %v, %v; want %s", endpoint, u, err, want)
		}
	}
}

// stalling is a server whose responses stop after their first bytes.
type stalling struct{}

func (stalling) RoundTrip(r *http.Request) (*http.Response, error) {
	body, w := io.Pipe()
	go func() { _, _ = w.Write([]byte("<ListBucketResult>")) }()
	header := http.Header{"Etag": {`"x"`}, "Last-Modified": {time.Unix(1, 0).UTC().Format(http.TimeFormat)}, "Content-Length": {"1000"}}
	return &http.Response{StatusCode: http.StatusOK, Header: header, Body: body, ContentLength: 1000, Request: r}, nil
}

func TestBucketStalls(t *testing.T) {
	if transport, err := s3Transport(S3{}, false, nil); err != nil {
		t.Fatal(err)
	} else if _, ok := transport.(watchedTransport); !ok {
		t.Fatal("responses are not watched")
	}
	synctest.Test(t, func(t *testing.T) {
		client := must.Get(minio.New("127.0.0.1", &minio.Options{Region: "r", Transport: watchedTransport{stalling{}}}))(t)
		p := &bucket{url: "s3://bucket", name: "bucket", client: client}
		_, listErr := p.List(t.Context())
		r := must.Get(p.Open(t.Context(), nameAt(1)))(t)
		defer r.Close()
		_, readErr := io.ReadAll(r)
		for _, err := range []error{listErr, readErr} {
			if !errors.Is(err, errStalled) || !strings.Contains(exitcode.HintOf(err), "curl -I") {
				t.Errorf("a stalled response: %v", err)
			}
		}
	})
}
