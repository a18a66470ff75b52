// Command podwork runs in the lab's pods. Its image contains no other file.
//
//	podwork pause               a sandbox: waits for SIGTERM
//	podwork serve ADDRESS       answers HTTP requests with its host's name
//	podwork say WORD            prints the word
//	podwork get URL             fails unless the answer is 200
//	podwork visit URL...        gets them twice a second, and prints each result
//	podwork webhook ADDRESS DIR an admission webhook with DIR/tls.crt and DIR/tls.key, which
//	                            refuses objects whose names begin with "refused"
//	podwork work FILE LINGER    appends "BEGAN - NOW PID" to FILE every 5 ms, and
//	                            after SIGTERM continues for LINGER
//
// BEGAN and NOW are times of CLOCK_BOOTTIME in nanoseconds. So BEGAN identifies one of a machine's
// processes, and shows the order in which they started. Other programs in test/faults/lease write
// their term's token and holder instead.
package main

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/lease"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "podwork:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM, syscall.SIGINT)
	switch {
	case len(args) == 1 && args[0] == "pause":
		<-stop
		return nil
	case len(args) == 2 && args[0] == "say":
		_, err := fmt.Println(args[1])
		return err
	case len(args) == 2 && args[0] == "serve":
		return serve(args[1], stop)
	case len(args) == 2 && args[0] == "get":
		return get(args[1])
	case len(args) >= 2 && args[0] == "visit":
		return visit(args[1:], stop)
	case len(args) == 3 && args[0] == "webhook":
		return webhook(args[1], args[2], stop)
	case len(args) == 3 && args[0] == "work":
		linger, err := time.ParseDuration(args[2])
		if err != nil {
			return err
		}
		return work(args[1], linger, stop)
	default:
		return errors.New("usage: podwork pause | serve ADDRESS | say WORD | get URL | visit URL... | webhook ADDRESS DIR | work FILE LINGER")
	}
}

func serve(address string, stop <-chan os.Signal) error {
	name, err := os.Hostname()
	if err != nil {
		return err
	}
	ln, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	fmt.Println(name, "serves at", ln.Addr())
	return until(stop, func() error {
		return http.Serve(ln, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "this is", name) }))
	})
}

// until runs a server until it fails or is told to stop.
func until(stop <-chan os.Signal, serve func() error) error {
	failed := make(chan error, 1)
	go func() { failed <- serve() }()
	select {
	case <-stop:
		return nil
	case err := <-failed:
		return err
	}
}

func work(file string, linger time.Duration, stop <-chan os.Signal) error {
	log, err := os.OpenFile(file, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	clock := lease.Boottime{}
	began := clock.Now()
	fmt.Println("podwork began at", began)
	end := (<-chan time.Time)(nil)
	for tick := time.NewTicker(5 * time.Millisecond); ; {
		if _, err := fmt.Fprintf(log, "%d - %d %d\n", began, clock.Now(), os.Getpid()); err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-stop:
			end = time.After(linger)
		case <-end:
			return log.Close()
		}
	}
}
