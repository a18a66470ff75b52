package api

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

type reworded struct{ error }

func (reworded) Error() string   { return "any wording" }
func (e reworded) Unwrap() error { return e.error }

func TestARefusalSaysWhetherTheMemberIsAnother(t *testing.T) {
	for refusal, want := range map[error]bool{
		reworded{etcddata.ErrOtherMember}:                     true,
		errors.New("the etcd data belongs to another member"): true, // all that 0.5.0 sends
		etcddata.ErrInUse: false,
	} {
		server := httptest.NewServer(handleJSON(func(context.Context, etcddata.Discard) error { return refusal }))
		err := (&Client{http: server.Client(), base: server.URL}).Ask(t.Context(), http.MethodPost, PathDiscard, etcddata.Discard{})
		server.Close()
		if got, ok := errors.AsType[*Error](err); !ok || got.OtherMember != want {
			t.Errorf("%v: %#v", refusal, err)
		}
	}
}
