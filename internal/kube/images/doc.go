// Package images names the container images that every node needs.
package images
