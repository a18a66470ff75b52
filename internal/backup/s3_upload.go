package backup

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"io"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"
	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/base/bounded"
)

// upload sends each request with Content-MD5, without which a bucket with Object Lock refuses it.
// For a multipart upload minio-go would keep a whole part in memory for that, so the parts are
// sent here, and read from the disk twice.
func (b *bucket) upload(ctx context.Context, key string, r io.ReaderAt, size int64) error {
	opts := minio.PutObjectOptions{ContentType: "application/octet-stream"}
	if size <= b.partSize || s3utils.IsGoogleEndpoint(*b.client.EndpointURL()) { // minio-go sends Google no parts either
		opts.SendContentMd5, opts.DisableMultipart = true, true
		_, err := b.client.PutObject(ctx, b.name, key, io.NewSectionReader(r, 0, size), size, opts)
		return err
	}
	core := minio.Core{Client: b.client}
	id, err := core.NewMultipartUpload(ctx, b.name, key, opts)
	if err != nil {
		return err
	}
	parts := make([]minio.CompletePart, (size+b.partSize-1)/b.partSize)
	g, sending := errgroup.WithContext(ctx)
	g.SetLimit(2)
	for i := range parts {
		g.Go(func() error {
			at := int64(i) * b.partSize
			n := min(b.partSize, size-at)
			sum := md5.New()
			if _, err := io.Copy(sum, bounded.Reader(sending, io.NewSectionReader(r, at, n))); err != nil {
				return err
			}
			part, err := core.PutObjectPart(sending, b.name, key, id, i+1, io.NewSectionReader(r, at, n), n,
				minio.PutObjectPartOptions{Md5Base64: base64.StdEncoding.EncodeToString(sum.Sum(nil))})
			parts[i] = minio.CompletePart{PartNumber: i + 1, ETag: part.ETag}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	_, err = core.CompleteMultipartUpload(ctx, b.name, key, id, parts, opts)
	return err
}
