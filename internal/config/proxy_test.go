package config

import (
	"fmt"
	"strings"
	"testing"
)

const justM1 = "apiVersion: hactl/v1\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 192.0.2.11}]\n"

func TestTheProxysExceptionsAreFilledIn(t *testing.T) {
	c := parsed(t, justM1+`workers: [{name: w1, address: 192.0.2.21}]
frontDoor: {host: api.example.org, vip: 192.0.2.10}
kubernetes: {clusterDomain: prod.test}
proxy: {url: "http://proxy:3128/", noProxy: ["*.example.com", 172.16.0.0/12, 192.0.2.11, "registry:5000"], credentialsFile: login}`)
	const want = "{http://proxy:3128 [.example.com .prod.test .svc 10.244.0.0/16 10.96.0.0/16 127.0.0.1 172.16.0.0/12 " +
		"192.0.2.10 192.0.2.11 192.0.2.21 ::1 api.example.org localhost registry:5000] /etc/hactl/login}"
	if got := fmt.Sprint(c.ProxyConfig()); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestTheSourcesOfImages(t *testing.T) {
	const mirrors = `mirrors: {docker.io: [b.test/hub, "http://a.test:5000/"], own.test: [], "*": [c.test]}`
	for _, want := range [][3]string{
		{"", "docker.io", "[] true"},
		{"mirror: a.test/k8s", "docker.io", "[https://a.test/k8s] false"},
		{"mirror: a.test/k8s/v2", "docker.io", "[https://a.test/k8s/v2] false"},
		{mirrors, "docker.io", "[https://b.test/hub http://a.test:5000] true"},
		{mirrors, "quay.io", "[https://c.test] true"},
		{mirrors + ", noFallback: true", "quay.io", "[https://c.test] false"},
		{mirrors + ", noFallback: true", "own.test", "[] true"},
	} {
		c := parsed(t, justM1+"images: {"+want[0]+"}")
		if list, itself, err := c.Images.Sources(want[1]); err != nil || fmt.Sprint(list, itself) != want[2] {
			t.Errorf("%q: %v, %v, %v", want, list, itself, err)
		}
		if text := written(t, BriefWithVersion, c); strings.Contains(text, "proxy:") {
			t.Errorf("it is written as\n%s", text)
		}
	}
}

func TestWrongProxiesAndMirrors(t *testing.T) {
	for text, want := range map[string]string{
		"proxy: {url: 'http://me:s3cret@proxy:3128'}":                     "proxy.credentialsFile",
		"proxy: {url: 'socks5://proxy:1080'}":                             "http://HOST:PORT",
		"proxy: {url: 'http://proxy'}":                                    "http://HOST:PORT",
		"proxy: {url: 'http://wpad:80/proxy.pac'}":                        "http://HOST:PORT",
		"proxy: {apiServer: true}":                                        "missing",
		"proxy: {url: 'http://p:1', apiServer: true, credentialsFile: l}": "could read the password",
		"proxy: {credentialsFile: login}":                                 "missing",
		"proxy: {url: 'http://p:1', noProxy: ['*']}":                      "nothing would use",
		"proxy: {url: 'http://p:1', noProxy: ['10.*.0.1']}":               "one domain",
		"images: {mirrors: {docker.io: [a.test/local/v2/]}}":              "leave /v2 out",
		"images: {mirror: a.test, mirrors: {b.test: [c.test]}}":           "does not go with",
		"images: {noFallback: true}":                                      "needs images.mirrors",
		"images: {mirrors: {docker.io: ['me:s3cret@a.test']}}":            "images.credentialsFile",
		"images: {mirrors: {docker.io: [a.test/x/v2/hub]}}":               "leave /v2 out",
		"images: {mirrors: {docker.io: [a.test, a.test/]}}":               "twice",
		"images: {mirrors: {docker.io: {endpoint: [a.test]}}}":            "a list",
		"images: {mirrors: {docker.io/library: [a.test]}}":                "name of an image",
		"images: {mirrors: {'https://quay.io': [a.test]}}":                "name of an image",
		"images: {mirrors: {'*.gcr.io': [a.test]}}":                       "name of an image",
		"images: {mirrors: {dockerhub: [a.test]}}":                        "name of an image",
		"images: {mirrors: {'..': [a.test]}}":                             "name of an image",
		"images: {mirrors: {index.docker.io: [a.test]}}":                  "is docker.io",
	} {
		refused(t, justM1+text, want)
	}
}
