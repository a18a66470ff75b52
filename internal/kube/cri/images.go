package cri

import (
	"context"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	runtime "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// Snapshotter returns the name of the snapshotter that containerd uses for pods; empty: it is not known.
func Snapshotter(ctx context.Context, socket string) (name string, err error) {
	err = askImages(ctx, socket, func(ctx context.Context, c runtime.ImageServiceClient) error {
		info, err := c.ImageFsInfo(ctx, &runtime.ImageFsInfoRequest{})
		for _, fs := range info.GetImageFilesystems() {
			if _, after, ok := strings.Cut(filepath.Base(fs.GetFsId().GetMountpoint()), "io.containerd.snapshotter.v1."); ok && name == "" {
				name = after
			}
		}
		return err
	})
	return name, err
}

// Pinned reports whether the runtime has an image, and tells kubelets not to remove it.
func Pinned(ctx context.Context, socket, image string) (pinned bool) {
	err := askImages(ctx, socket, func(ctx context.Context, c runtime.ImageServiceClient) error {
		s, err := c.ImageStatus(ctx, &runtime.ImageStatusRequest{Image: &runtime.ImageSpec{Image: image}})
		pinned = s.GetImage().GetPinned()
		return err
	})
	return err == nil && pinned
}

// pullTime is enough for a small image, after a mirror that does not answer.
const pullTime = 75 * time.Second

// Pull makes the runtime pull a small image, unless it has it.
func Pull(ctx context.Context, socket, image string) error {
	return askImages(ctx, socket, func(short context.Context, c runtime.ImageServiceClient) error {
		spec := &runtime.ImageSpec{Image: image}
		if s, err := c.ImageStatus(short, &runtime.ImageStatusRequest{Image: spec}); err != nil || s.GetImage() != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, pullTime)
		defer cancel()
		_, err := c.PullImage(ctx, &runtime.PullImageRequest{Image: spec})
		return err
	})
}

func askImages(ctx context.Context, socket string, f func(context.Context, runtime.ImageServiceClient) error) error {
	conn, err := grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return f(ctx, runtime.NewImageServiceClient(conn))
}
