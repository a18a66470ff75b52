package chain

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/pki/rotation"
)

// format is the version of the pieces that this program writes, and the newest that it can read.
const format = 1

// maxPiece limits what is read into memory. A piece is closed at a few MiB, but never within a revision.
const maxPiece = 512 << 20

// Revision is what one transaction of etcd has changed.
type Revision struct {
	Number int64
	// Time is when a master saw it, by that master's clock. The change was made shortly before.
	Time   time.Time
	Events []*mvccpb.Event // without PrevKv
	// Leases has the seconds for which the events' leases were granted, as far as that is known.
	Leases map[int64]int64
	// Files are a master's keys and files, as in a backup, from this revision on; nil: they are unchanged.
	Files map[string][]byte
}

// Digest identifies the content of r, whoever has recorded it.
func (r Revision) Digest() string {
	h := sha256.New()
	for _, e := range r.Events {
		kv := e.GetKv()
		fmt.Fprintln(h, int32(e.GetType()), kv.GetCreateRevision(), kv.GetModRevision(), kv.GetVersion(), kv.GetLease(), len(kv.GetKey()), len(kv.GetValue()))
		_, _ = h.Write(kv.GetKey()) // writing to a hash never fails
		_, _ = h.Write(kv.GetValue())
	}
	return hex.EncodeToString(h.Sum(nil))
}

// Header is the first line of a piece.
type Header struct {
	Format int    `json:"format"`
	ID     string `json:"id"`   // of the cluster's backups
	Name   string `json:"name"` // of the piece
	// Began is the revision after which the chain begins. It needs a full backup from then or later.
	Began int64 `json:"began"`
	// Previous is the Digest of the revision before the first.
	Previous string `json:"previous"`
	// Kubernetes is the version whose formats the data has, as in a backup's manifest.
	Kubernetes string          `json:"kubernetes,omitempty"`
	Leases     map[int64]int64 `json:"leases,omitempty"`
	// Files are the Revision.Files, by revision.
	Files map[int64]map[string][]byte `json:"files,omitempty"`
}

// Draft is a piece to which revisions are added. The caller sets ID, Began, Previous, Kubernetes and Leases.
type Draft struct {
	Header
	name Name
	body []byte
}

// Size is the number of bytes before compression; 0: it has no revision.
func (d *Draft) Size() int { return len(d.body) }

// Add appends the next revision.
func (d *Draft) Add(r Revision) error {
	if d.name.First == 0 {
		d.name.First = r.Number
	}
	at := time.UnixMilli(r.Time.Add(time.Millisecond - 1).UnixMilli()) // never earlier than it was
	d.name.Last = r.Number
	if at.After(d.name.Time) {
		d.name.Time = at
	}
	if r.Files != nil {
		if d.Files == nil {
			d.Files = map[int64]map[string][]byte{}
		}
		d.Files[r.Number], d.name.Keys = r.Files, true
	}
	d.body = binary.AppendUvarint(binary.AppendUvarint(d.body, uint64(at.UnixMilli())), uint64(len(r.Events)))
	for _, e := range r.Events {
		d.name.Keys = d.name.Keys || rotation.IsSpec(string(e.GetKv().GetKey()))
		var err error
		if d.body, err = (proto.MarshalOptions{UseCachedSize: true}).MarshalAppend(binary.AppendUvarint(d.body, uint64(proto.Size(e))), e); err != nil {
			return err
		}
	}
	return nil
}

// Sealer compresses and encrypts pieces, one at a time. Its zero value is ready.
type Sealer struct{ zstd *zstd.Encoder }

// Seal returns the name and the content of d's file.
func (s *Sealer) Seal(d *Draft, to []age.Recipient) (Name, []byte, error) {
	d.Format, d.Name = format, d.name.String()
	header, err := json.Marshal(d.Header)
	if err == nil && s.zstd == nil {
		s.zstd, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20))
	}
	if err != nil {
		return Name{}, nil, err
	}
	var file bytes.Buffer
	w, err := age.Encrypt(&file, to...)
	if err != nil {
		return Name{}, nil, err
	}
	_, err = w.Write(s.zstd.EncodeAll(d.body, s.zstd.EncodeAll(append(header, '\n'), nil)))
	err = errors.Join(err, w.Close())
	return d.name, file.Bytes(), err
}

// Piece is a piece that was read and found intact.
type Piece struct {
	Header
	Revisions []Revision
}

// digestAt returns the Digest of one of p's revisions, or of the one before them.
func (p *Piece) digestAt(revision int64) string {
	if i := revision - p.Revisions[0].Number; i >= 0 {
		return p.Revisions[i].Digest()
	}
	return p.Previous
}

// Get reads one of the pieces that go with the backups of this ID. Its errors wrap ErrForeign, one of
// package backup's, or the destination's.
func Get(ctx context.Context, f backup.Folder, id string, n Name, ids []age.Identity) (*Piece, error) {
	file, err := fetch(ctx, f, n)
	if err != nil {
		return nil, err
	}
	return unseal(file, id, n, ids)
}

func fetch(ctx context.Context, f backup.Folder, n Name) ([]byte, error) {
	r, err := f.Open(ctx, n.String())
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(io.LimitReader(r, maxPiece))
}

func unseal(file []byte, id string, n Name, ids []age.Identity) (p *Piece, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("the piece %s: %w", n, err)
		}
	}()
	plain, err := unpack(file, ids)
	if _, is := errors.AsType[*age.NoIdentityMatchError](err); is {
		return nil, backup.ErrKey
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", backup.ErrDamaged, err)
	}
	return parse(plain, id, n)
}

func unpack(file []byte, ids []age.Identity) ([]byte, error) {
	r, err := age.Decrypt(bytes.NewReader(file), ids...)
	if err != nil {
		return nil, err
	}
	packed, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxPiece))
	if err != nil {
		return nil, err
	}
	defer z.Close()
	return z.DecodeAll(packed, nil)
}

// parse accepts exactly the revisions that the name promises.
func parse(plain []byte, id string, n Name) (*Piece, error) {
	header, body, _ := bytes.Cut(plain, []byte("\n"))
	p := &Piece{}
	switch err := json.Unmarshal(header, &p.Header); {
	case p.Format > format:
		return nil, fmt.Errorf("%w: it has format %d, this hactl reads up to %d", backup.ErrNewer, p.Format, format)
	case err != nil || p.Format < 1:
		return nil, fmt.Errorf("%w: it has no header", backup.ErrDamaged)
	case p.ID != id || p.Name != n.String():
		return nil, fmt.Errorf("%w: it was stored as %.100q for the ID %.20q", ErrForeign, p.Name, p.ID)
	}
	for number := n.First; len(body) > 0; number++ {
		r := Revision{Number: number, Leases: p.Leases, Files: p.Files[number]}
		body = r.parse(body)
		if body == nil || r.Time.After(n.Time) {
			return nil, fmt.Errorf("%w: at revision %d", backup.ErrDamaged, number)
		}
		p.Revisions = append(p.Revisions, r)
	}
	if int64(len(p.Revisions)) != n.Last-n.First+1 {
		return nil, fmt.Errorf("%w: it has %d revisions", backup.ErrDamaged, len(p.Revisions))
	}
	return p, nil
}

// parse reads r's time and events, and returns the rest of body; nil: they are invalid.
func (r *Revision) parse(body []byte) []byte {
	at, n := protowire.ConsumeVarint(body)
	if n < 0 {
		return nil
	}
	count, m := protowire.ConsumeVarint(body[n:])
	if m < 0 || count == 0 {
		return nil
	}
	r.Time, body = time.UnixMilli(int64(at)).UTC(), body[n+m:]
	for range count {
		data, n := protowire.ConsumeBytes(body)
		e := &mvccpb.Event{}
		if n < 0 || proto.Unmarshal(data, e) != nil || e.GetKv().GetModRevision() != r.Number || len(e.Kv.Key) == 0 {
			return nil
		}
		r.Events, body = append(r.Events, e), body[n:]
	}
	return body
}
