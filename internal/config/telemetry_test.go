package config

import "testing"

func TestLoggingAndMonitoringSettings(t *testing.T) {
	for settings, want := range map[string]string{
		`logging: {storage: {class: fast.ssd, node: w1, size: 50Gi, retention: 720h}}`:                                 "",
		`logging: {elasticsearch: {url: "https://[fd00::1]:9200/es", index: prod, credentialsSecret: a, caSecret: b}}`: "",
		`monitoring: {alertmanagers: ["am.example.com:9093", "[fd00::1]:9093"], withoutGrafana: true}`:                 "",

		`logging: {storage: {size: 100Mi}}`:                                "storage.size",
		`logging: {storage: {retention: 23h}}`:                             "storage.retention",
		`monitoring: {storage: {node: "W 1"}}`:                             "storage.node",
		`monitoring: {alertmanagers: ["http://am:9093"]}`:                  "alertmanagers[0]",
		`logging: {elasticsearch: {index: logs}}`:                          "elasticsearch.url",
		`logging: {elasticsearch: {url: "es:9200"}}`:                       "elasticsearch.url",
		`logging: {elasticsearch: {url: "https://es/${env:HOME}"}}`:        "elasticsearch.url",
		`logging: {elasticsearch: {url: "https://me:s3cret@es"}}`:          "credentialsSecret",
		`logging: {elasticsearch: {url: "http://es", caSecret: ca}}`:       "needs an https URL",
		`logging: {elasticsearch: {url: "http://es", index: "%{x}"}}`:      "elasticsearch.index",
		`logging: {elasticsearch: {url: "http://es"}, storage: {node: a}}`: "has no effect",
	} {
		if text := newFormat + "addons: {" + settings + "}\n"; want == "" {
			parsed(t, text)
		} else {
			refused(t, text, want)
		}
	}
}
