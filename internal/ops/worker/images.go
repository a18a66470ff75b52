package worker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/kube/cri"
	"github.com/hactl/hactl/internal/kube/images"
	"github.com/hactl/hactl/internal/ops/worker/containerd"
)

// This file is how a node gets images: its mirrors, their CAs and logins, and the HTTP proxy.

// addSources adds them to n, with the content of the files that the settings name.
func (r *run) addSources(n *containerd.Needs) error {
	l, via := r.cfg.Layout, r.settings.Proxy
	n.Images = r.settings.Images()
	if via.CredentialsFile != "" {
		via.CredentialsFile = l.Under(via.CredentialsFile)
	}
	var errs [3]error
	n.Proxy, errs[0] = via.Environ()
	if n.Images.CAFile != "" {
		n.CAs, errs[1] = parseFile("images.caFile", l.Under(n.Images.CAFile), images.ParseCAs)
	}
	if n.Images.CredentialsFile != "" {
		n.Logins, errs[2] = parseFile("images.credentialsFile", l.Under(n.Images.CredentialsFile), images.ParseLogins)
	}
	switch err := errors.Join(errs[:]...); {
	case errors.Is(err, fs.ErrNotExist):
		return exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("hactl apply brings these files; or copy them to this machine, and run the same command again")
	case err != nil:
		return exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("correct the file; then run the same command again")
	}
	return nil
}

func parseFile[T any](field, path string, parse func([]byte) (T, error)) (content T, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return content, fmt.Errorf("%s: %w", field, err)
	}
	if content, err = parse(text); err != nil {
		return content, fmt.Errorf("%s: %s: %w", field, path, err)
	}
	return content, nil
}

// pullSandbox pulls the sandbox image, if that may need a login: containerd 2 only uses its logins for pulls that
// a client asks for. A failure must not hold up a master's repair.
func (r *run) pullSandbox(ctx context.Context, edit *containerd.Edit) {
	if edit == nil || r.settings.CredentialsFile == "" {
		return
	}
	if err := cri.Pull(ctx, r.record.Socket, edit.Sandbox); err != nil {
		r.Say("warning: no pod can start without %s: %s\n"+
			"  try: check images and proxy in cluster.yaml, and the files that they name; then run the same command again",
			edit.Sandbox, plain.Text(err.Error()))
	}
}
