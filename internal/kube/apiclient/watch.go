package apiclient

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/url"
	"syscall"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
)

// Object is a pointer to T, which is a type of the Kubernetes API.
type Object[T any] interface {
	*T
	runtime.Object
	metav1.Object
}

// Watch calls each for every event of the objects that match the query, starting with the existing
// ones as added. It returns when the connection ends, which balancers and servers cause now and
// then, when ctx ends, or when each returns an error.
func Watch[T any, P Object[T]](ctx context.Context, c *Client, r Resource, query url.Values, each func(watch.EventType, *T) error) error {
	events, err := openWatch[T, P](ctx, c, r, query)
	if err != nil {
		return err
	}
	defer events.Close()
	for {
		kind, object, err := events.Decode()
		switch {
		case errors.Is(err, errWatchClosed):
			return nil
		case err != nil:
			return err
		case kind == watch.Error:
			return errorOf(*object.(*metav1.Status))
		}
		if err := each(kind, object.(P)); err != nil {
			return err
		}
	}
}

func openWatch[T any, P Object[T]](ctx context.Context, c *Client, r Resource, query url.Values) (watch.Decoder, error) {
	q := url.Values{"watch": {"true"}}
	maps.Copy(q, query)
	body, err := c.Open(ctx, r.With(q.Encode()))
	if err != nil {
		return nil, err
	}
	return decoder[T, P]{body, json.NewDecoder(body)}, nil
}

// errWatchClosed stands for io.EOF, after which a reflector lists again if the watch was short.
var errWatchClosed = errors.New("the watch was closed")

// decoder is a watch.Decoder that needs no scheme, so T can be the metadata of any kind.
type decoder[T any, P Object[T]] struct {
	body   io.Closer
	events *json.Decoder
}

func (d decoder[T, P]) Close() { _ = d.body.Close() }

func (d decoder[T, P]) Decode() (watch.EventType, runtime.Object, error) {
	var event metav1.WatchEvent
	var object runtime.Object = P(new(T))
	switch err := d.events.Decode(&event); {
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET):
		return "", nil, errWatchClosed
	case err != nil:
		return "", nil, err
	case event.Type == string(watch.Error):
		object = &metav1.Status{Code: http.StatusInternalServerError}
	}
	return watch.EventType(event.Type), object, json.Unmarshal(event.Object.Raw, object)
}
