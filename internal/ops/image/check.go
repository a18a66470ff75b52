package image

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// errPlatform is returned, wrapped, for an image that is built for another processor.
var errPlatform = errors.New("this machine takes only")

// Check reads an archive, and returns a pure function that says why a machine of an architecture would not import it.
func Check(ctx context.Context, path string) (func(arch string) error, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "%w", err)
	}
	defer f.Close()
	all, err := readFile(ctx, f)
	if err != nil {
		return nil, refusal(path, "", err)
	}
	return func(arch string) error {
		if _, err := all.list(arch); err != nil {
			return refusal(path, arch, err)
		}
		return nil
	}, nil
}

func readFile(ctx context.Context, f *os.File) (all contents, err error) {
	err = reread(f, func(archive io.Reader) error {
		all, err = readArchive(ctx, archive)
		if err != nil && !errors.Is(err, errConcatenated) {
			return fmt.Errorf("not a tar archive, or a damaged one: %w", err)
		}
		return err
	})
	return all, err
}

// refusal adds what to do about a fault of an archive.
func refusal(name, arch string, err error) error {
	hint := "copy it again, or make it with hactl image bundle or docker save"
	switch {
	case errors.Is(err, errConcatenated):
		hint = "name each archive by itself, as in hactl image import a.tar b.tar"
	case errors.Is(err, errPlatform):
		hint = fmt.Sprintf("hactl image bundle --arch %s; or docker build --platform linux/%[1]s, and save it again", arch)
	}
	return exitcode.Errorf(exitcode.Usage, "%s: %w", name, err).WithHint("%s", hint)
}
