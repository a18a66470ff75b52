package lb

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/beat"
)

// filesEvery is how often to check the files for changes.
const filesEvery = 10 * time.Second

// CheckFiles are the files that health checks need. They are read again when they have changed.
// If a file is unreadable or invalid then, that is logged once, and its last good contents
// remain in use.
type CheckFiles struct {
	log   *slog.Logger
	files []checkFile
}

// checkFile is one file, or a certificate and its key.
type checkFile interface {
	look()
	fault() error
}

// NewCheckFiles returns CheckFiles without any file.
func NewCheckFiles(log *slog.Logger) *CheckFiles { return &CheckFiles{log: log} }

// Watch checks the files for changes until ctx ends, even while nobody needs them. If a disk
// hangs, it returns late.
func (c *CheckFiles) Watch(ctx context.Context) {
	if c == nil {
		return
	}
	for range beat.Rounds(ctx, tickEvery) {
		for _, f := range c.files {
			f.look()
		}
	}
}

// Err returns an error that names the files that were bad at the last check, or nil.
func (c *CheckFiles) Err() error {
	if c == nil {
		return nil
	}
	var faults []string
	for _, f := range c.files {
		if err := f.fault(); err != nil {
			faults = append(faults, err.Error())
		}
	}
	if faults == nil {
		return nil
	}
	return errors.New(strings.Join(faults, "; "))
}

// Roots returns a function for Check.Roots that follows a PEM file with CA certificates. It
// returns an error if there are none in the file now.
func (c *CheckFiles) Roots(path string) (func() *x509.CertPool, error) {
	return follow(c, []string{path}, filesEvery, func() (*x509.CertPool, error) {
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, fmt.Errorf("read the CA: %w", err)
		}
		pool := x509.NewCertPool()
		if !pool.AppendCertsFromPEM(data) {
			return nil, fmt.Errorf("read the CA: no certificate in %s", path)
		}
		return pool, nil
	})
}

// Certificate returns a function for Check.Certificate that follows the PEM files of a client
// certificate and its key, as Roots does.
func (c *CheckFiles) Certificate(cert, key string) (func() *tls.Certificate, error) {
	return follow(c, []string{cert, key}, filesEvery, func() (*tls.Certificate, error) {
		pair, err := tls.LoadX509KeyPair(cert, key)
		if err != nil {
			return nil, fmt.Errorf("read the certificate for the health checks, %s, and its key, %s: %w", cert, key, err)
		}
		return &pair, nil
	})
}

// Token returns a function for Check.Token that follows a file with a bearer token, as Roots
// does.
func (c *CheckFiles) Token(path string) (func() string, error) {
	return follow(c, []string{path}, filesEvery, func() (string, error) {
		data, err := os.ReadFile(path)
		if err != nil {
			return "", fmt.Errorf("read the token for the health checks: %w", err)
		}
		token := bytes.TrimSpace(data)
		if len(token) == 0 || bytes.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
			return "", errors.New("read the token for the health checks: want one word in " + path)
		}
		return string(token), nil
	})
}

// followed is the last good value of some files that are checked for changes.
type followed[T any] struct {
	log   *slog.Logger
	files []string
	every time.Duration
	read  func() (T, error)

	mu      sync.Mutex // not held while the files are read: a disk may hang
	value   T          // from the last good contents
	stamp   string     // the stamps of the files when value was read
	err     error      // why the changed files are bad; nil: value is up to date
	bad     string     // the stamps of the files when err was logged
	looked  time.Time
	looking bool
}

// follow reads the files and adds them to c. It returns a function that returns their last good
// value.
func follow[T any](c *CheckFiles, files []string, every time.Duration, read func() (T, error)) (func() T, error) {
	f := &followed[T]{log: c.log, files: files, every: every, read: read, stamp: atomicfile.Stamp(files...), looked: time.Now()}
	var err error
	if f.value, err = read(); err != nil {
		return nil, err
	}
	c.files = append(c.files, f)
	return f.get, nil
}

// get returns the last good value.
func (f *followed[T]) get() T {
	f.look()
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.value
}

// fault returns why the files were bad at the last check, or nil.
func (f *followed[T]) fault() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

// look reads the files again if a check is due and they have changed, unless another goroutine
// is doing this.
func (f *followed[T]) look() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now := time.Now(); f.looking || now.Sub(f.looked) < f.every {
		return
	}
	f.looked, f.looking = time.Now(), true
	known, sound := f.stamp, f.err == nil
	f.mu.Unlock()
	stamp := atomicfile.Stamp(f.files...)
	same := sound && stamp == known
	var value T
	var err error
	if !same {
		value, err = f.read()
	}
	f.mu.Lock()
	f.looking = false
	if !same {
		f.note(stamp, value, err)
	}
}

// note handles the result of reading changed files. The caller holds mu.
func (f *followed[T]) note(stamp string, value T, err error) {
	if err != nil {
		if f.err == nil || stamp != f.bad || err.Error() != f.err.Error() {
			f.log.Error("a file for the health checks has changed and is bad; its last good contents remain in use", "files", strings.Join(f.files, " "), "err", err)
		}
		f.err, f.bad = err, stamp
		return
	}
	f.log.Info("a changed file for the health checks is in use", "files", strings.Join(f.files, " "))
	f.value, f.stamp, f.err = value, stamp, nil
}
