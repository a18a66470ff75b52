package settings

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/base/etcdrecord"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

const key = layout.KeyAddonsSettings

// Config says which master acts.
type Config struct {
	Client  *clientv3.Client
	Store   *addons.Store
	Master  string
	Cluster *config.Cluster // its configuration
	Keep    []string        // add-ons that Record must not disable
}

// Settings reads and changes what the built-in add-ons are rendered from.
type Settings struct {
	Config
	own     versions
	members func(context.Context) ([]string, error)
}

// New returns the Settings of a master. It sends no request.
func New(cfg Config) *Settings {
	s := &Settings{Config: cfg, own: versions{Hactl: version.Build().ID(), Kubernetes: cfg.Cluster.Kubernetes.Effective()}}
	s.members = s.etcdMembers
	return s
}

// ErrKept means that a file was not recorded, because it disables an add-on of Config.Keep.
var ErrKept = errors.New("cluster.yaml would disable an add-on that pods need")

// Disables returns the add-ons that Record would disable. It writes nothing.
func (s *Settings) Disables(ctx context.Context) ([]string, error) {
	f, err := fileOf(s.Cluster)
	if err != nil {
		return nil, err
	}
	st, _, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	return st.disabledBy(s.Master, f), nil
}

// disabledBy offers a master's file, and returns the add-ons that it has disabled.
func (s *state) disabledBy(master string, f file) []string {
	before := slices.DeleteFunc(builtin.Names(), func(name string) bool { return !s.enabled(name) })
	s.offer(master, f)
	return slices.DeleteFunc(before, s.enabled)
}

// Record offers this master's file to the cluster, and renders what changes. It returns the add-ons that
// are then enabled.
func (s *Settings) Record(ctx context.Context) (enabled []string, err error) {
	f, err := fileOf(s.Cluster)
	if err != nil {
		return nil, err
	}
	st, err := s.update(ctx, func(st *state) error {
		if st.Serial > 0 || len(f.Enabled) > 0 {
			if slices.ContainsFunc(st.disabledBy(s.Master, f), func(name string) bool { return slices.Contains(s.Keep, name) }) {
				return ErrKept
			}
			st.report(s.Master, s.own)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(builtin.Names(), func(name string) bool { return !st.enabled(name) }), s.render(ctx)
}

// Follow reports this master's versions, and renders if that is due.
func (s *Settings) Follow(ctx context.Context) error {
	st, err := s.update(ctx, func(st *state) error {
		if st.Serial > 0 {
			st.report(s.Master, s.own)
		}
		return nil
	})
	if err != nil || st.Serial == 0 {
		return err
	}
	return s.render(ctx)
}

// Override enables or disables a built-in add-on, until cluster.yaml's setting for it changes, and returns
// its record. change is as for Store.Update. An add-on that was never enabled has generation 0.
func (s *Settings) Override(ctx context.Context, name string, enabled bool, change func(*addons.Spec) error) (addons.Record, error) {
	spec, err := s.request(ctx, name, enabled, change)
	if err != nil {
		return addons.Record{}, err
	}
	f, err := fileOf(s.Cluster)
	if err != nil {
		return addons.Record{}, err
	}
	if _, err = s.update(ctx, func(st *state) error {
		if st.newerThan(s.own) {
			return fmt.Errorf("the built-in add-ons were %w, %s: use that version", addons.ErrNewer, st.Rendered.Hactl)
		}
		if st.Serial == 0 {
			st.offer(s.Master, f)
			st.report(s.Master, s.own)
		}
		st.Overrides[name] = enabled
		if enabled == slices.Contains(st.File.Enabled, name) {
			delete(st.Overrides, name)
		}
		st.Requests[name], st.Changed = spec, true
		return nil
	}); err != nil {
		return addons.Record{}, err
	}
	if err := s.render(ctx); err != nil {
		return addons.Record{}, err
	}
	a, err := s.Store.Get(ctx, name)
	if errors.Is(err, addons.ErrNotFound) && !enabled {
		return addons.Record{Name: name, Spec: spec}, nil
	}
	return a.Record, err
}

// request returns the Spec that an override asks for, if it can be had.
func (s *Settings) request(ctx context.Context, name string, enabled bool, change func(*addons.Spec) error) (addons.Spec, error) {
	spec := addons.Spec{BuiltIn: true, Enabled: enabled, Policy: addons.Managed}
	if !slices.Contains(builtin.Names(), name) {
		return spec, fmt.Errorf("%w: %q is not built in", addons.ErrNotFound, name)
	}
	switch a, err := s.Store.Get(ctx, name); {
	case err == nil && a.Err == nil:
		spec.Policy = a.Policy
	case err != nil && !errors.Is(err, addons.ErrNotFound):
		return spec, err
	}
	if change != nil {
		if err := change(&spec); err != nil {
			return spec, err
		}
	}
	if enabled {
		if _, err := s.Render(ctx, name); err != nil {
			return spec, err
		}
	}
	return spec, spec.Check()
}

// Render returns the objects that a built-in add-on has, or would have if it were enabled. It writes nothing.
func (s *Settings) Render(ctx context.Context, name string) ([]*unstructured.Unstructured, error) {
	st, _, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	if st.Serial == 0 {
		return builtin.Render(name, s.Cluster)
	}
	c, err := st.cluster(st.Rendered)
	if err != nil {
		return nil, err
	}
	return builtin.Render(name, c)
}

func fileOf(c *config.Cluster) (file, error) {
	text, err := config.Marshal(c)
	if err != nil {
		return file{}, err
	}
	lasting := *c
	lasting.Kubernetes.Version = ""
	hashed, err := config.Marshal(&lasting)
	sum := sha256.Sum256(hashed)
	return file{Text: string(text), Digest: hex.EncodeToString(sum[:12]), Enabled: c.Addons.Enabled()}, err
}

// cluster returns the recorded file, with v's version of Kubernetes if it has one.
func (s *state) cluster(v versions) (*config.Cluster, error) {
	c, err := config.Parse("cluster.yaml in etcd", []byte(s.File.Text))
	if err == nil && v.Kubernetes != "" {
		c.Kubernetes.Version = v.Kubernetes
	}
	return c, err
}

func (s *Settings) stored() etcdrecord.Key[state] {
	return etcdrecord.Key[state]{KV: s.Client, Name: key, What: "the add-ons' settings", Decode: decode,
		Encode: func(st state) ([]byte, error) { return st.encode(), nil }}
}

// decode takes a damaged state for none, which changes no add-on.
func decode(text []byte) (state, error) {
	st := newState()
	err := json.Unmarshal(text, &st)
	if st.Format > format {
		return state{}, fmt.Errorf("the add-ons' settings were %w", addons.ErrNewer)
	}
	if err != nil || st.Serials == nil || st.Masters == nil || st.Overrides == nil || st.Requests == nil {
		st = newState()
	}
	return st, nil
}

func (s *state) encode() []byte {
	s.Format = format
	value, _ := json.Marshal(s) // strings, numbers and maps of them
	return value
}

// read returns the state and its revision.
func (s *Settings) read(ctx context.Context) (state, int64, error) {
	e, err := s.stored().Get(ctx)
	if e.Revision == 0 {
		e.Value = newState()
	}
	return e.Value, e.Revision, err
}

// update changes the state, and returns it. It writes only if it differs.
func (s *Settings) update(ctx context.Context, change func(*state) error) (state, error) {
	for {
		st, revision, err := s.read(ctx)
		if err != nil {
			return st, err
		}
		before := st.encode()
		if err := change(&st); err != nil || bytes.Equal(before, st.encode()) {
			return st, err
		}
		if _, err = s.write(ctx, st, revision); !errors.Is(err, etcdrecord.ErrChanged) {
			return st, err
		}
	}
}

// write returns the new revision, or etcdrecord.ErrChanged if the state is no longer at the given one.
func (s *Settings) write(ctx context.Context, st state, revision int64) (int64, error) {
	return s.stored().PutIf(ctx, s.stored().At(revision), st)
}

func (s *Settings) etcdMembers(ctx context.Context) (names []string, err error) {
	list, err := s.Client.MemberList(ctx)
	if err != nil {
		return nil, fmt.Errorf("list etcd's members: %w", err)
	}
	for _, m := range list.Members {
		names = append(names, m.Name)
	}
	return names, nil
}
