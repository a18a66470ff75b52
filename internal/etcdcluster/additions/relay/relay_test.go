package relay

import (
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestEveryMethodIsKnown(t *testing.T) {
	seen := 0
	services := etcdserverpb.File_rpc_proto.Services()
	for i := range services.Len() {
		methods := services.Get(i).Methods()
		for j := range methods.Len() {
			seen++
			method := "/" + string(services.Get(i).FullName()) + "/" + string(methods.Get(j).Name())
			if _, _, err := messagesOf(method); err != nil {
				t.Errorf("%s: %v", method, err)
			}
		}
	}
	if seen < 30 {
		t.Errorf("only %d methods", seen)
	}
	for _, method := range []string{"", "/nonsense", "/etcdserverpb.KV", "/etcdserverpb.KV/Nonsense"} {
		if _, _, err := messagesOf(method); err == nil {
			t.Errorf("%q is a method", method)
		}
	}
}

// Another member may be behind the one that answered a client before.
func TestReadsAreLinearizable(t *testing.T) {
	asked := &etcdserverpb.RangeRequest{Key: []byte("k"), Serializable: true}
	passed, ok := linearizable(asked).(*etcdserverpb.RangeRequest)
	if !ok || passed.Serializable || string(passed.Key) != "k" {
		t.Errorf("got %v", passed)
	}
	if !asked.Serializable {
		t.Error("the client's own request was changed")
	}
}
