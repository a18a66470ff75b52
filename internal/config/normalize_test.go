package config

import (
	"fmt"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
)

const (
	backupField    = "etcd: {backup: {%s}}"
	exceptionField = "proxy: {url: 'http://p:1', noProxy: %s}"
	asnField       = "addons: {loadBalancer: {addresses: [198.51.100.0/28], bgp: {asn: %s, peers: [{address: 192.0.2.1, asn: 1}]}}}"
)

func TestWhatCanOnlyMeanOneThingIsRead(t *testing.T) {
	for _, c := range [][3]string{
		{backupField, "to: ['/mnt/50% full', 'file:///b']", "to: ['dir:///mnt/50%25%20full', 'dir:///b']"},
		{backupField, "s3: {endpoint: 'my_minio:9000', proxy: 'p:3128'}", "s3: {endpoint: 'https://my_minio:9000', proxy: 'http://p:3128'}"},
		{"proxy: {url: '%s'}", "p:3128", "http://p:3128"},
		{exceptionField, "'a.test, .b.test;10.*,'", "[a.test, .b.test, 10.0.0.0/8]"},
		{"images: {mirror: '%s'}", "http://a.test:5000/v2/", "http://a.test:5000"},
		{"images: {mirrors: {docker.io: [%s]}}", "a.test/v2", "a.test"},
		{asnField, "64976.140", "4258267276"},
		{asnField, "AS64512", "64512"},
	} {
		if got := parsed(t, justM1+fmt.Sprintf(c[0], c[1])); !reflect.DeepEqual(got, parsed(t, justM1+fmt.Sprintf(c[0], c[2]))) || got.Unusable() != nil {
			t.Errorf("%s is not read as %s: %v", c[1], c[2], got.Unusable())
		}
	}
}

// This asks the library that containerd and the API server use.
func TestAValidExceptionBypassesTheProxy(t *testing.T) {
	t.Setenv("HTTPS_PROXY", "")
	t.Setenv("https_proxy", "")
	for entry, server := range map[string]string{
		"192.168.*.*": "192.168.7.1", "[fd00::5]": "[fd00::5]", "[fd00::5]:5000": "[fd00::5]:5000", "https://r.test:5000/": "r.test:5000",
		"my_host": "my_host", "Corp.test.": "a.corp.test", "*.corp.test": "a.corp.test", "a.test|b.test": "b.test", "172.16.0.5/12": "172.17.0.1",
	} {
		c := parsed(t, justM1+fmt.Sprintf(exceptionField, "['"+entry+"']"))
		for host, direct := range map[string]bool{server: true, "192.169.0.1": false} {
			if via, err := c.ProxyConfig().For(httptest.NewRequest("GET", "https://"+host, nil)); err != nil || (via == nil) != direct || c.Unusable() != nil {
				t.Errorf("with %s, %s is reached through %v: %v, %v", entry, host, via, err, c.Unusable())
			}
		}
	}
}

// Running clusters may have these values, so their daemons must load them.
func TestAddressesThatCannotWorkLoadButAreRefused(t *testing.T) {
	for _, c := range [][3]string{
		{backupField, "to: ['s3://backups/prod?region=eu']", "goes into etcd.backup.s3"},
		{backupField, "to: ['dir:///mnt/disk#2']", "%23"},
		{backupField, "to: ['s3://key:/s3cret@backups']", "no user and password"},
		{backupField, "to: ['s3://minio:9000/backups']", "begins with a server"},
		{backupField, "to: ['s3://192.0.2.5/backups']", "begins with a server"},
		{backupField, "to: ['s3://backups.s3.amazonaws.com']", "begins with a server"},
		{backupField, "to: ['s3://s3.test/backups'], s3: {endpoint: 'https://s3.test'}", "begins with a server"},
		{backupField, "to: ['s3://<bucket>']", "a bucket's name"},
		{backupField, "to: ['s3://k8']", "a bucket's name"},
		{backupField, "to: ['s3://backups'], s3: {endpoint: 'https://backups.s3.amazonaws.com'}", "write https://s3.amazonaws.com"},
		{backupField, "s3: {endpoint: 'https://s3.test:90000'}", "65535"},
		{backupField, "s3: {endpoint: 'https://<account>.s3.test'}", "DNS name"},
		{backupField, "s3: {proxy: 'http://:3128'}", "DNS name"},
		{backupField, "s3: {endpoint: 'https://192.0.2.5', addressing: " + S3HostStyle + "}", "is an IP address"},
		{exceptionField, "[10.0.0.1-10.0.0.9]", "10.0.0.0/8"},
		{exceptionField, "[192.168.x.x]", "10.0.0.0/8"},
		{exceptionField, "[.10.0.0.5]", "10.0.0.0/8"},
		{exceptionField, "['*.168.1.1']", "10.0.0.0/8"},
		{"images: {mirror: %s}", "a.test/local/v2/", "leave /v2 out"},
	} {
		faults := parsed(t, justM1+fmt.Sprintf(c[0], c[1])).Unusable()
		if said := fmt.Sprint(faults); len(faults) != 1 || !strings.Contains(said, c[2]) || strings.Contains(said, "s3cret") {
			t.Errorf("%s: %s, want %s", c[1], said, c[2])
		}
	}
}

func TestDestinations(t *testing.T) {
	for text, want := range map[string]Destination{
		"s3://tenant:backups/prod": {"tenant:backups", "prod"}, "S3://Old_Name//a%20b/": {"Old_Name", "a b"},
		"s3://backups.example.com": {"backups.example.com", ""}, "dir:/mnt/a@b/": {"", "/mnt/a@b"},
	} {
		faults := parsed(t, justM1+fmt.Sprintf(backupField, "to: ['"+text+"']")).Unusable()
		if got, err := ParseDestination(text); got != want || err != nil || faults != nil {
			t.Errorf("%s: %+v, %v, %v", text, got, err, faults)
		}
	}
}

func TestARefusalNamesTheForm(t *testing.T) {
	for text, want := range map[string]string{
		fmt.Sprintf(asnField, "1.65536"):                            "such as 64512 or 64976.140",
		fmt.Sprintf(backupField, "keep: 1.5"):                       "a whole number, not a decimal number",
		fmt.Sprintf(backupField, "s3: {endpoint: s3.test/backups}"): "the bucket goes into etcd.backup.to",
		"```": "a Markdown fence",
		"sops: {mac: 'ENC[AES256_GCM,data:AA==]'}": "SOPS has encrypted",
	} {
		refused(t, justM1+text, want)
	}
}
