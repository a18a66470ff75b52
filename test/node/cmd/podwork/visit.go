package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"
)

// visit gets the URLs twice a second, and prints "URL ok", or the URL and the error.
func visit(urls []string, stop <-chan os.Signal) error {
	for _, url := range urls {
		go func() {
			for range time.Tick(500 * time.Millisecond) {
				if err := get(url); err != nil {
					fmt.Println(url, time.Now().Format(time.TimeOnly), err)
				} else {
					fmt.Println(url, "ok")
				}
			}
		}()
	}
	<-stop
	return nil
}

// get makes one request on a new connection. With HTTPS, it is the pod's service account.
func get(url string) error {
	const account = "/var/run/secrets/kubernetes.io/serviceaccount/"
	ca, err1 := os.ReadFile(account + "ca.crt")
	token, err2 := os.ReadFile(account + "token")
	req, err3 := http.NewRequest(http.MethodGet, url, nil)
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	if req.URL.Scheme == "https" {
		req.Header.Set("Authorization", "Bearer "+string(token))
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	client := http.Client{Timeout: 15 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return nil
}
