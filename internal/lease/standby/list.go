package standby

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

const (
	pageSize    = 5000 // objects
	pageTimeout = 5 * time.Second

	// protobufMagic precedes the runtime.Unknown in which an API server wraps its answer.
	protobufMagic = "k8s\x00"
)

// Field numbers, from the generated.proto files of k8s.io/apimachinery. Its types would make every podmaster larger.
const (
	unknownRaw                        = 2
	listMetadata, listItems           = 1, 2
	listMetaVersion, listMetaContinue = 2, 3
	itemMetadata                      = 1
	objectMetaVersion                 = 6
)

// list is a consistent read of objects' metadata, in pages. It asks for protobuf, which is much cheaper than JSON for both sides.
type list struct {
	api            http.RoundTripper
	path, selector string

	progress
	body bytes.Buffer
}

// progress is what the pages so far have shown.
type progress struct {
	current uint64 // etcd's revision when the list began
	newest  uint64 // the highest revision of an object
	next    string // the token for the next page; empty after the last
}

// target returns a revision at which a watch has seen every object as the list has it. After the last page,
// that is the newest object's, which an event brings. Until then it is etcd's, which only a later event or a bookmark brings.
func (p *progress) target() uint64 {
	if p.next != "" {
		return p.current
	}
	return p.newest
}

// finish reads the remaining pages and returns the target. It gives up at an error, because a bookmark is due soon.
func (l *list) finish(ctx context.Context) uint64 {
	for l.next != "" {
		if err := l.readPage(ctx); err != nil {
			break
		}
	}
	return l.target()
}

// readPage reads the next page. After an error, the progress is unchanged.
func (l *list) readPage(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	query := url.Values{"fieldSelector": {l.selector}, "limit": {strconv.Itoa(pageSize)}, "continue": {l.next}} // without a revision, the read is consistent
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, l.path+"?"+query.Encode(), nil)
	if err != nil {
		return err
	}
	r.Header.Set("Accept", "application/vnd.kubernetes.protobuf;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1")
	resp, err := l.api.RoundTrip(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	l.body.Reset()
	if _, err := l.body.ReadFrom(resp.Body); err != nil {
		return err
	}
	return l.add(l.body.Bytes())
}

// add notes an encoded PartialObjectMetadataList, unless it is malformed.
func (p *progress) add(page []byte) error {
	sum := progress{newest: p.newest}
	page = bytes.TrimPrefix(page, []byte(protobufMagic))
	wellFormed := visit(page, func(v string) { sum.current = revision(v) }, unknownRaw, listMetadata, listMetaVersion) &&
		visit(page, func(v string) { sum.next = v }, unknownRaw, listMetadata, listMetaContinue) &&
		visit(page, func(v string) { sum.newest = max(sum.newest, revision(v)) }, unknownRaw, listItems, itemMetadata, objectMetaVersion)
	if !wellFormed || sum.current == 0 {
		return fmt.Errorf("the answer of %d bytes is not a list in protobuf", len(page))
	}
	*p = sum
	return nil
}

// visit calls found for each string at a path of nested fields. It returns false if the message is malformed.
func visit(message []byte, found func(string), path ...protowire.Number) bool {
	if len(path) == 0 {
		found(string(message))
		return true
	}
	for len(message) > 0 {
		number, kind, size := protowire.ConsumeField(message)
		if size < 0 {
			return false
		}
		if number == path[0] {
			_, _, tagSize := protowire.ConsumeTag(message)
			value, _ := protowire.ConsumeBytes(message[tagSize:])
			if kind != protowire.BytesType || !visit(value, found, path[1:]...) {
				return false
			}
		}
		message = message[size:]
	}
	return true
}
