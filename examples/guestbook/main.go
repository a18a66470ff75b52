// Command guestbook is a small application to learn Kubernetes with; see README.md.
//
//	guestbook web     serves the page, and has no state
//	guestbook store   keeps the entries in a file
//	guestbook load    visits the page, and counts which version answers
package main

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// timeout limits every request.
const timeout = 10 * time.Second

func main() {
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	if err := run(os.Args[1:], log); err != nil {
		log.Error("stopped", "err", err)
		os.Exit(1)
	}
}

func run(args []string, log *slog.Logger) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	password := os.Getenv("PASSWORD")
	switch {
	case len(args) == 2 && args[0] == "load":
		address, err := resolve(ctx, args[1], log)
		if err == nil {
			load(ctx, "http://"+address, os.Stdout)
		}
		return err
	case len(args) != 2 || args[0] != "web" && args[0] != "store":
		return errors.New("usage: guestbook web STORE-HOST | store FILE | load WEB-HOST")
	case password == "":
		return errors.New("PASSWORD is not set")
	case args[0] == "store":
		s, err := openStore(args[1], password)
		if err != nil {
			return err
		}
		return serve(ctx, s)
	}
	address, err := resolve(ctx, args[1], log)
	if err != nil {
		return err
	}
	return serve(ctx, &web{store: "http://" + address, password: password, version: cmp.Or(os.Getenv("VERSION"), "dev"), log: log})
}

// serve answers requests until ctx ends, and then finishes those that have begun.
func serve(ctx context.Context, h http.Handler) error {
	mux := http.NewServeMux()
	mux.Handle("GET /{$}", h)
	mux.Handle("POST /{$}", http.MaxBytesHandler(h, 4<<10))
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	server := &http.Server{Addr: ":8080", Handler: mux, ReadTimeout: timeout}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		return server.Shutdown(context.WithoutCancel(ctx))
	}
}
