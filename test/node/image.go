package node

import (
	"context"
	"path/filepath"

	"github.com/hactl/hactl/test/images"
)

// ImageName is the image that Install loads into containerd. It contains podwork, which is also the
// sandbox of every pod. Pods need imagePullPolicy: Never.
const ImageName = images.PodworkName

// Image writes an OCI archive with that image to dir, and returns the path of the archive.
func Image(ctx context.Context, dir string) (string, error) {
	built, err := images.Build(ctx, images.Podwork())
	if err != nil {
		return "", err
	}
	file := filepath.Join(dir, "podwork.tar")
	return file, images.WriteArchive(file, built...)
}
