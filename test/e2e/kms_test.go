//go:build e2e && upgrade

package e2e

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	kmsv2 "k8s.io/kms/apis/v2"

	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// kmsPlugin is a KMS v2 plugin that never reveals its key.
type kmsPlugin struct {
	kmsv2.UnimplementedKeyManagementServiceServer
	key   cipher.AEAD
	ready atomic.Bool
	asked atomic.Bool // whether its status was requested
}

// startKMS starts a plugin at the socket until the test ends. At first it is not ready.
func startKMS(t *testing.T, socket string) *kmsPlugin {
	t.Helper()
	secret := make([]byte, 32)
	_, _ = rand.Read(secret)
	block := must.Get(aes.NewCipher(secret))(t)
	p := &kmsPlugin{key: must.Get(cipher.NewGCMWithRandomNonce(block))(t)}
	ln := must.Get(net.Listen("unix", socket))(t)
	server := grpc.NewServer()
	kmsv2.RegisterKeyManagementServiceServer(server, p)
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(ln) }()
	t.Cleanup(func() {
		server.Stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return p
}

const kmsKey = "the-only-one"

func (p *kmsPlugin) Status(context.Context, *kmsv2.StatusRequest) (*kmsv2.StatusResponse, error) {
	p.asked.Store(true)
	if !p.ready.Load() {
		return nil, errors.New("the vault is sealed")
	}
	return &kmsv2.StatusResponse{Version: "v2", Healthz: "ok", KeyId: kmsKey}, nil
}

func (p *kmsPlugin) Encrypt(_ context.Context, r *kmsv2.EncryptRequest) (*kmsv2.EncryptResponse, error) {
	return &kmsv2.EncryptResponse{Ciphertext: p.key.Seal(nil, nil, r.Plaintext, []byte(kmsKey)), KeyId: kmsKey}, nil
}

func (p *kmsPlugin) Decrypt(_ context.Context, r *kmsv2.DecryptRequest) (*kmsv2.DecryptResponse, error) {
	plain, err := p.key.Open(nil, nil, r.Ciphertext, []byte(r.KeyId))
	return &kmsv2.DecryptResponse{Plaintext: plain}, err
}

// TestRotateToKMS moves the encryption of Secrets to a plugin, and back. As long as the plugin does
// not work, the old key remains in use.
func TestRotateToKMS(t *testing.T) {
	t.Parallel()
	c := rotated(t, "127.0.37.0", "--masters", "1")
	socket := filepath.Join(c.Dir, "kms.sock")
	plugin := startKMS(t, socket)
	secret := func(name string) {
		t.Helper()
		c.answer(t, admin, "create", "secret", "generic", name, "--from-literal=word="+name)
	}
	wordOf := func(name string) {
		t.Helper()
		testwait.For(t, "the Secret "+name, time.Minute, func() error {
			word, err := c.ask(t, admin, "", "get", "secret", name, "-o", "go-template={{.data.word | base64decode}}")
			if err == nil && word != name {
				err = fmt.Errorf("it has %q", word)
			}
			return err
		})
	}
	secret("before")
	done := make(chan result, 1)
	go func() {
		done <- c.run(t.Context(), "secrets", "rotate", "--kms", "unix://"+socket, "--yes", "--root", c.root("m1"))
	}()
	testwait.For(t, "the API server to ask the plugin", 3*time.Minute, func() error {
		if !plugin.asked.Load() {
			return errors.New("it has not")
		}
		return nil
	})
	secret("meanwhile")
	c.secretsBegin(t, "k8s:enc:secretbox:v1:key1:")
	plugin.ready.Store(true)
	r := <-done
	if r.code != 0 {
		t.Fatal(r)
	}
	t.Log(r)
	secret("after")
	c.secretsBegin(t, "k8s:enc:kms:v2:key2:")
	text, err := os.ReadFile(filepath.Join(c.root("m1"), "etc", "kubernetes", "encryption.yaml"))
	if err != nil || strings.Contains(string(text), "secretbox") {
		t.Errorf("%v: a key is left in the file", err)
	}
	c.must(t, "dev", "kill", "m1", "kube-apiserver") // after its start it needs the plugin for every Secret
	c.waitHealthy(t)
	for _, name := range []string{"before", "meanwhile", "after"} {
		wordOf(name)
	}

	c.change(t, "secrets", "rotate", "--yes", "--root", c.root("m1"))
	c.secretsBegin(t, "k8s:enc:secretbox:v1:key3:")
	plugin.ready.Store(false) // it is no longer needed
	wordOf("after")
}

// secretsBegin checks that every Secret in etcd has this prefix.
func (c *cluster) secretsBegin(t *testing.T, with string) {
	t.Helper()
	all, err := c.etcd(t).Get(t.Context(), "/registry/secrets/", clientv3.WithPrefix())
	if err != nil || len(all.Kvs) == 0 {
		t.Fatalf("%d Secrets, %v", len(all.Kvs), err)
	}
	for _, kv := range all.Kvs {
		if !bytes.HasPrefix(kv.Value, []byte(with)) {
			t.Errorf("%s begins with %.30q, want %q", kv.Key, kv.Value, with)
		}
	}
}
