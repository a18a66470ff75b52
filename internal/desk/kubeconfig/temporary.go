package kubeconfig

import (
	"context"
	"math"
	"net"
	"path/filepath"
	"sync"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
)

// Temporary writes a kubeconfig for a child process into dir. Its forwarder runs in this process until stop is called,
// even if ctx ends, so that an interrupted child can still record that. It ignores o.Path.
func Temporary(ctx context.Context, o Options, dir string) (path string, stop func(), err error) {
	o.Path, path = filepath.Join(dir, "forwarder.yaml"), filepath.Join(dir, "kubeconfig.yaml")
	k, err := parsePrinted(o.Admin)
	if err == nil {
		_, err = Write(o)
	}
	if err != nil {
		return "", nil, err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	f := &forwarder{path: o.Path, idle: math.MaxInt64}
	serving, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	wg.Go(func() { f.run(serving, l) })
	stop = func() { cancel(); wg.Wait() }
	k.Server = "https://" + l.Addr().String()
	text, err := k.Marshal()
	if err == nil {
		err = atomicfile.MkdirWrite(path, text, 0o600, 0o700)
	}
	a := f.answer(ctx)
	if a.Error != "" {
		err = exitcode.Errorf(exitcode.Unreachable, "%s", plain.Text(a.Error)).WithHint("let this machine reach the masters' API, directly or through ssh.jump")
	}
	if err != nil {
		stop()
		return "", nil, err
	}
	return path, stop, nil
}
