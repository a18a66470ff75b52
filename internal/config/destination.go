package config

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"path"
	"regexp"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// Destination is a place for backups.
type Destination struct {
	Bucket string // empty: it is a directory
	Path   string // the absolute directory, or the prefix in the bucket without slashes around it
}

// ErrLogin is returned for a URL with a user or a password, which the caller must not print.
var ErrLogin = errors.New("must hold no user and password; keys belong in etcd.backup.s3.credentialsFile")

var (
	// urlLogin matches a URL that begins with USER@ or USER:PASSWORD@. url.Parse misses a password with a slash.
	urlLogin = regexp.MustCompile(`^[^/]*//([^/]*|[^/]*:.*)@`)
	// urlParts, unlike url.Parse, takes a bucket of Ceph's, TENANT:NAME.
	urlParts = regexp.MustCompile(`^([A-Za-z][A-Za-z0-9+.-]*):(?://([^/]*))?([^\x00-\x1f\x7f]*)$`)
)

// ParseDestination reads dir:///directory or s3://bucket/prefix. Its errors do not quote text.
func ParseDestination(text string) (d Destination, err error) {
	m := urlParts.FindStringSubmatch(strings.TrimSuffix(text, "#"))
	switch {
	case urlLogin.MatchString(text):
		return d, ErrLogin
	case m == nil:
		return d, errors.New("must be a URL: dir:///directory or s3://bucket/prefix")
	}
	scheme, host := strings.ToLower(m[1]), m[2]
	name, err := url.PathUnescape(m[3])
	switch {
	case scheme != "dir" && scheme != "s3":
		return d, fmt.Errorf("unknown kind of backup destination %s:; supported are dir: and s3:, whose server goes into etcd.backup.s3.endpoint", scheme)
	case err != nil || strings.ContainsAny(host+m[3], "?#") || strings.Contains(host, "%"):
		return d, errors.New("write ? and # in a name as %3F and %23, and % as %25; a region or an endpoint goes into etcd.backup.s3")
	case scheme == "dir" && host != "", scheme == "dir" && !path.IsAbs(name):
		return d, errors.New("must be dir:// and an absolute directory, three slashes in all: dir://" + path.Join("/", host, m[3]))
	case scheme == "dir":
		return Destination{Path: path.Clean(name)}, nil
	case host == "":
		return d, errors.New("has no bucket: write s3://bucket/prefix")
	}
	return Destination{host, strings.Trim(path.Clean("/"+name), "/")}, nil
}

// ParseEndpoint reads the address of an S3 server, which has TLS unless it begins with http://.
func ParseEndpoint(text string) (*url.URL, error) {
	u, err := url.Parse(withScheme("https", text))
	switch {
	case strings.Contains(text, "@"):
		return nil, ErrLogin
	case err != nil || u.Host == "" || !isHTTP(u):
		return nil, errors.New("must be https://HOST[:PORT]")
	}
	return u, nil
}

// badURL reports a URL, unless it has a password.
func (k *checker) badURL(field, text string, err error) {
	if errors.Is(err, ErrLogin) {
		text = ""
	}
	k.bad(field, text, "%w", err)
}

// backupURL checks a destination. What earlier releases have loaded is left to Unusable.
func (k *checker) backupURL(field, to string) {
	u, err := url.Parse(to)
	loaded := err == nil && loadedEarlier(u)
	switch d, err := ParseDestination(to); {
	case err != nil && !loaded:
		k.badURL(field, to, err)
	case d.Path == "/":
		k.bad(field, to, "must be a directory of its own, such as dir:///var/backups/hactl")
	}
}

func (k *checker) s3Endpoint(at, text string) {
	field := at + "endpoint"
	switch u, err := ParseEndpoint(text); {
	case text == "":
	case err != nil:
		k.badURL(field, text, err)
	case strings.Trim(u.Path, "/") != "":
		k.bad(field, text, "must be https://HOST[:PORT]; the bucket goes into %sto, as s3://bucket/prefix", strings.TrimSuffix(at, "s3."))
	}
}

// loadedEarlier reports whether earlier releases have accepted a backup destination.
func loadedEarlier(u *url.URL) bool {
	if u.Scheme == "s3" {
		return u.User == nil && u.Host != ""
	}
	return u.Scheme == "dir" && u.User == nil && u.Host == "" && path.IsAbs(u.Path)
}

// unusableBackups reports the addresses with which no backup could be stored.
func (k *checker) unusableBackups(b Backup) {
	for _, f := range [][2]string{{"endpoint", b.S3.Endpoint}, {"proxy", b.S3.Proxy}} {
		switch u, err := ParseEndpoint(f[1]); {
		case err != nil:
		case !isReachable(u.Hostname()), hasBadPort(u):
			k.bad("etcd.backup.s3."+f[0], f[1], "must have a DNS name or an IP address, and a port from 1 to 65535 or none")
		}
	}
	server := ""
	if u, err := ParseEndpoint(b.S3.Endpoint); err == nil {
		server = u.Hostname()
	}
	if b.S3.Addressing == S3HostStyle && net.ParseIP(server) != nil {
		k.bad("etcd.backup.s3.addressing", b.S3.Addressing, "puts the bucket before the endpoint's name, but that is an IP address: write %s", S3PathStyle)
	}
	for i, to := range b.To {
		d, err := ParseDestination(to)
		if d.Bucket != "" {
			err = d.checkBucket(server)
		}
		if err != nil {
			k.badURL(fmt.Sprintf("etcd.backup.to[%d]", i), to, err)
		}
	}
}

func (d Destination) checkBucket(server string) error {
	const amazon = ".amazonaws.com"
	switch _, port, _ := net.SplitHostPort(d.Bucket); {
	case isPort(port), net.ParseIP(d.Bucket) != nil, strings.HasSuffix(d.Bucket, amazon), d.Bucket == server && strings.Contains(server, "."):
		return errors.New("begins with a server: write s3://bucket/prefix, and put the server into etcd.backup.s3.endpoint")
	case strings.HasPrefix(d.Bucket, "arn:"), s3utils.CheckValidBucketName(d.Bucket) != nil:
		return errors.New("must begin with a bucket's name: 3 to 63 letters and digits, with . or - between them")
	case strings.HasPrefix(server, d.Bucket+".s3") && strings.HasSuffix(server, amazon):
		return fmt.Errorf("etcd.backup.s3.endpoint has the bucket, too: write https://%s there", strings.TrimPrefix(server, d.Bucket+"."))
	}
	return nil
}
