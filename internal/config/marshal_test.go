package config

import (
	"reflect"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// full is a Cluster with a value in every optional field.
func full(t *testing.T) *Cluster {
	t.Helper()
	c := parsed(t, example)
	c.Name = "123" // must be quoted to remain a string
	c.FrontDoor = FrontDoor{Host: "10.245.1.100", Port: 443, SANs: []string{"true", "10.0.0.1"}, Virtual: true}
	c.APIServer.AuthorizationModes = []string{"Node", "ABAC"}
	c.APIServer.ABACPolicyFile = "/etc/hactl/abac: #1"
	c.APIServer.TokenAuthFile = "/etc/hactl/tokens.csv"
	c.APIServer.OIDC = &OIDC{IssuerURL: "https://login.example.com", ClientID: "null", CAFile: "/ca", UsernameClaim: "sub",
		UsernamePrefix: "~", GroupsClaim: "groups", GroupsPrefix: " lead"}
	c.APIServer.ExtraArgs = map[string]string{"v": "2", "profiling": "true", "feature-gates": "A=true,B=false", "empty": ""}
	c.Singletons = append(c.Singletons, Singleton{Name: "report", TTL: 90 * time.Second,
		Command: []string{"/bin/sh", "-c", "echo 'a: b'\n\tsleep 1 # not a comment"}, HealthURL: "http://127.0.0.1:80/healthz"})
	c.Masters = append(c.Masters, Master{Name: "m4", Address: "10.245.1.14", Spare: true})
	c.Etcd.Quota, c.Etcd.ReplaceAfter = 512<<20, 90*time.Minute
	c.Etcd.Backup = Backup{Every: 36 * time.Hour, Keep: 1, To: []string{"s3://bucket/x?region=eu"}}
	must.Do(t, c.Validate())
	return c
}

func TestMarshalRoundTrips(t *testing.T) {
	for name, c := range map[string]*Cluster{"full": full(t), "discovery": discovered(t)} {
		t.Run(name, func(t *testing.T) {
			text := written(t, Marshal, c)
			if again := written(t, Marshal, parsed(t, text)); again != text {
				t.Errorf("a second time it differs:\n%s", again)
			}
		})
	}
}

func discovered(t *testing.T) *Cluster {
	t.Helper()
	c := Default()
	c.Name = "found"
	c.Discovery = &Discovery{Seeds: []string{"10.0.0.1", "seed.example.com:7946", "[fd00::1]:7946"}, Expect: 5}
	return c
}

func TestMarshalKeepsTheNotation(t *testing.T) {
	data := written(t, Marshal, full(t))
	must.Contain(t, data, "quota: 512Mi", "heartbeat: 100ms", "every: 36h", "ttl: 1m30s", `name: "123"`, "address: 10.245.1.11", `v: "2"`)
}

// encode would write any other type as "<T Value>", and masters would get that in their cluster.yaml.
func TestEveryFieldHasANotation(t *testing.T) {
	var walk func(ty reflect.Type, path string)
	walk = func(ty reflect.Type, path string) {
		switch kind := ty.Kind(); {
		case ty == reflect.TypeFor[time.Duration](), ty == reflect.TypeFor[Size](), ty == reflect.TypeFor[map[string]any]():
		case kind == reflect.Int, kind == reflect.Bool, kind == reflect.String:
		case kind == reflect.Pointer, kind == reflect.Slice, kind == reflect.Map:
			walk(ty.Elem(), path)
		case kind == reflect.Struct && ty.PkgPath() == reflect.TypeFor[Cluster]().PkgPath():
			for _, f := range yamlFields(ty) {
				walk(f.Type, join(path, f.key))
			}
		default:
			t.Errorf("%s: encode and decoder.value have no notation for %s", path, ty)
		}
	}
	walk(reflect.TypeFor[Cluster](), "")
}

func TestSizes(t *testing.T) {
	for text, want := range map[string]int64{"0": 0, "1": 1, "1000": 1000, "1Ki": 1 << 10, "512Mi": 512 << 20, "8Gi": 8 << 30, "7Ti": 7 << 40, "1025Ki": 1025 << 10} {
		got, err := ParseSize(text)
		if err != nil || int64(got) != want || got.String() != text {
			t.Errorf("ParseSize(%q) = %d (%s), %v; want %d", text, got, got, err, want)
		}
	}
	for _, bad := range []string{"", "Gi", "-1", "+1", "1.5Gi", "8 Gi", "8GB", "8G", "8gi", "0x10", "9223372036854775808", "8388608Ti", "1_000"} {
		if got, err := ParseSize(bad); err == nil {
			t.Errorf("ParseSize(%q) = %d, want an error", bad, got)
		}
	}
}

func TestDurationsPrintShort(t *testing.T) {
	for d, want := range map[time.Duration]string{0: "0s", time.Second: "1s", time.Minute: "1m", time.Hour: "1h", 90 * time.Minute: "1h30m",
		10*time.Hour + 10*time.Second: "10h0m10s", 100 * time.Millisecond: "100ms", 20 * time.Minute: "20m", -time.Hour: "-1h"} {
		got := formatDuration(d)
		back, err := time.ParseDuration(got)
		if got != want || err != nil || back != d {
			t.Errorf("formatDuration(%v) = %q (%v), want %q", d, got, err, want)
		}
	}
}
