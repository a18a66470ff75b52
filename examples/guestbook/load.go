package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"
)

const (
	perSecond = 20
	// Each visit comes from its own port in this range, which the kernel does not assign by itself.
	firstPort, ports = 10000, 20000
)

// load visits the page at a steady rate, whether or not it answers, and sometimes signs it. It prints
// each second's answers by version, and every failure with its port, by which conntrack on the node
// knows the pod that it went to. It does not retry.
func load(ctx context.Context, url string, out io.Writer) {
	type result struct {
		port    int
		version string
		err     error
	}
	results, answers := make(chan result), map[string]int{}
	tick := time.NewTicker(time.Second / perSecond)
	defer tick.Stop()
	for n := 0; ; {
		select {
		case <-ctx.Done():
			return
		case r := <-results:
			if r.err != nil {
				fmt.Fprintf(out, "failed port=%d %v\n", r.port, r.err)
			} else {
				answers[r.version]++
			}
		case <-tick.C:
			n++
			port, text := firstPort+n%ports, ""
			if n%perSecond == 0 {
				text = fmt.Sprint("visitor ", n/perSecond)
				fmt.Fprintln(out, summary(answers))
				clear(answers)
			}
			go func() {
				version, err := visit(ctx, url, port, text)
				select {
				case results <- result{port, version, err}:
				case <-ctx.Done():
				}
			}()
		}
	}
}

func summary(answers map[string]int) string {
	words := []string{"answered"}
	for _, version := range slices.Sorted(maps.Keys(answers)) {
		words = append(words, fmt.Sprintf("v%s=%d", version, answers[version]))
	}
	return strings.Join(words, " ")
}

// visit makes one request, on a new connection: a Service balances connections, not requests.
func visit(ctx context.Context, url string, port int, text string) (version string, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	method := http.MethodGet
	if text != "" {
		method, text = http.MethodPost, "text="+text
	}
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(text))
	if err != nil {
		return "", err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{Port: port}, Timeout: timeout}
	resp, err := (&http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return "", errors.New(resp.Status)
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return resp.Header.Get(versionHeader), err
}
