// TLS keeps X25519 before P-384, which triples the cost of a probe's handshake. On macOS, SSL_CERT_FILE does not
// replace the keychain. `go install` would ignore these settings in go.mod.
//go:debug tlsdemote256ecc=0
//go:debug x509sslcertoverrideplatform=0

// Command hactl builds and keeps highly available Kubernetes control planes.
package main

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/base/proxy"
)

func main() {
	proxy.Ignore()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	e := &env{stdin: os.Stdin, stdout: os.Stdout, stderr: plain.Messages(os.Stderr), getenv: os.Getenv, outlive: outliveTerminal}
	e.errorsAsJSON = os.Getenv(exitcode.FormatEnv) == "json"
	_ = os.Unsetenv(exitcode.FormatEnv) // the errors of child processes become part of messages
	app := newApp(e)
	err := suggestDev(ctx, e, os.Args, app.RunContext(ctx, flagsFirst(app, os.Args)))
	if e.errorsAsJSON && !errors.Is(err, errRelayed) {
		exitcode.PrintJSON(e.stderr, err)
	} else {
		exitcode.Print(e.stderr, "hactl", err)
	}
	stop()
	os.Exit(exitcode.Of(err))
}
