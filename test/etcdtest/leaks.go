package etcdtest

import (
	"fmt"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"
)

// leakPatience is how long goroutines may take to end. Those of connections between members end
// only after the read timeout of 5 s.
const leakPatience = 20 * time.Second

// etcdStays is a goroutine that remains if another member asks for a member's version at the
// very moment of its stop. etcd then panics with a lock held (baseReadTx without a
// transaction), net/http recovers, and the next such request waits for the lock until the
// process ends. A real member's process is about to end anyway.
var etcdStays = goleak.IgnoreAnyFunction("go.etcd.io/etcd/server/v3/etcdserver/api/etcdhttp.newPeerHandler.versionHandler.func1")

// VerifyTestMain is the TestMain for packages that use this one. It calls Main, runs the tests,
// and fails if goroutines are left. It does not return.
func VerifyTestMain(m *testing.M, opts ...goleak.Option) {
	Main()
	code := runWithPool(m)
	for end := time.Now().Add(leakPatience); code == 0; {
		err := goleak.Find(append(opts, etcdStays)...)
		if err == nil {
			break
		}
		if time.Now().After(end) {
			fmt.Fprintln(os.Stderr, "goroutines stayed:", err)
			code = 1
		}
	}
	os.Exit(code)
}
