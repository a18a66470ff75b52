// Package images makes the lab's container images. The lab has no Internet, so they contain
// upstream's programs, built from their Go modules or taken from Debian, under upstream's names and
// at upstream's paths.
//
//	Image ──Build──▶ Built (blobs in the cache) ──┬─ Push ─────────▶ a Registry, which images.mirror names
//	                                              └─ WriteArchive ─▶ a file for hactl image import
//
// Layers are not compressed and contain no times, so equal content has equal digests, and a blob
// that the cache has is not written again.
//
// upstream.go lists the images of the default add-ons, and says how each differs from the original.
package images
