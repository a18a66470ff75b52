package cri

import (
	"context"
	"path/filepath"
	"strings"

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
