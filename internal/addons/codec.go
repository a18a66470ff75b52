package addons

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/zstd"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utiljson "k8s.io/apimachinery/pkg/util/json"

	"github.com/hactl/hactl/internal/pki"
)

// Check returns ErrInvalid, wrapped, if a Store would refuse the objects.
func Check(objects []*unstructured.Unstructured) error {
	_, _, err := pack(objects)
	return err
}

// pack returns the objects as JSON, and that compressed.
func pack(objects []*unstructured.Unstructured) (text, packed []byte, err error) {
	if len(objects) == 0 {
		return nil, nil, fmt.Errorf("%w: it has no objects", ErrInvalid)
	}
	if len(objects) > MaxObjects {
		return nil, nil, fmt.Errorf("%w: it has %d objects, and the limit is %d: split it", ErrInvalid, len(objects), MaxObjects)
	}
	seen := map[Ref]bool{}
	list := make([]map[string]any, len(objects))
	for i, o := range objects {
		ref := RefOf(o)
		switch {
		case o.GetAPIVersion() == "" || ref.Kind == "" || ref.Name == "":
			return nil, nil, fmt.Errorf("%w: object %d lacks apiVersion, kind or metadata.name", ErrInvalid, i+1)
		case seen[ref]:
			return nil, nil, fmt.Errorf("%w: it has %s twice", ErrInvalid, ref)
		}
		seen[ref], list[i] = true, o.Object
	}
	if text, err = json.Marshal(list); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if len(text) > MaxBytes {
		return nil, nil, fmt.Errorf("%w: it has %d KiB as JSON, and the limit is %d KiB: split it", ErrInvalid, len(text)>>10, MaxBytes>>10)
	}
	if packed, err = compress(text); err == nil && len(packed) > MaxCompressed {
		err = fmt.Errorf("%w: it has %d KiB when compressed, and the limit is %d KiB: split it", ErrInvalid, len(packed)>>10, MaxCompressed>>10)
	}
	return text, packed, err
}

func hasSecret(objects []*unstructured.Unstructured) bool {
	return slices.ContainsFunc(objects, func(o *unstructured.Unstructured) bool { return o.GetKind() == "Secret" })
}

// unpack returns the objects in a value, and their JSON.
func unpack(value []byte, sealer *pki.Sealer) (objects []*unstructured.Unstructured, text []byte, err error) {
	if bytes.HasPrefix(value, []byte("{")) { // no zstd frame begins so
		if value, err = sealer.Open(value); err != nil {
			return nil, nil, err
		}
	}
	if text, err = decompress(value); err != nil {
		return nil, nil, err
	}
	var list []map[string]any
	if err := utiljson.Unmarshal(text, &list); err != nil { // unlike encoding/json, it keeps integers
		return nil, nil, err
	}
	for _, o := range list {
		objects = append(objects, &unstructured.Unstructured{Object: o})
	}
	return objects, text, nil
}

func compress(text []byte) ([]byte, error) {
	w, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithLowerEncoderMem(true),
		zstd.WithAllLitEntropyCompression(true)) // it saves a quarter of base64
	if err != nil {
		return nil, err
	}
	return w.EncodeAll(text, nil), nil
}

func decompress(packed []byte) ([]byte, error) {
	r, err := zstd.NewReader(bytes.NewReader(packed), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(MaxBytes))
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(io.LimitReader(r, MaxBytes))
}
