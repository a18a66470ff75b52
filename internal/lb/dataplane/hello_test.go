package dataplane

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// records cuts a handshake message into TLS records of size n.
func records(msg []byte, n int) []byte {
	var out []byte
	for len(msg) > 0 {
		k := min(n, len(msg))
		out = append(out, recordHandshake, 3, 1, byte(k>>8), byte(k))
		out, msg = append(out, msg[:k]...), msg[k:]
	}
	return out
}

func handshake(body int) []byte { return helloOf(body)[recordHeaderLen:] }

func realHello(tb testing.TB, cfg *tls.Config) []byte {
	tb.Helper()
	a, b := net.Pipe()
	go func() {
		_ = tls.Client(a, cfg).Handshake()
		_ = a.Close()
	}()
	buf := make([]byte, MaxHello)
	n := must.Get(b.Read(buf))(tb)
	_ = b.Close()
	return buf[:n]
}

// Two backends may get the same ClientHello, and nothing else. The test must notice each mistake.
func TestOnlyAHelloIsReplayed(t *testing.T) {
	type rule func(v helloVerdict, whole, got int, plain bool) (n int, replay bool)
	wrong := func(r rule) string {
		for _, c := range []struct {
			what string
			in   []byte
			want int // the bytes that two backends may get
		}{
			{"a hello", testHello, len(testHello)},
			{"early data", append(bytes.Clone(testHello), "early"...), len(testHello)},
			{"a client without TLS", []byte("POST / HTTP/1.1\r\n"), 0},
			{"a hello that is too long", records(handshake(MaxHello), 16000), 0},
		} {
			v, whole := readHello(c.in)
			n, replay := r(v, whole, len(c.in), false)
			if replay != (c.want > 0) || replay && n != c.want {
				return c.what
			}
		}
		return ""
	}
	if what := wrong(replayable); what != "" {
		t.Errorf("wrong: %s", what)
	}
	for mistake, r := range map[string]rule{
		"what follows the hello is a part of it": func(v helloVerdict, _, got int, plain bool) (int, bool) { return replayable(v, got, got, plain) },
		"every client allows it":                 func(v helloVerdict, whole, got int, _ bool) (int, bool) { return replayable(v, whole, got, true) },
		"every hello is short enough": func(v helloVerdict, whole, got int, plain bool) (int, bool) {
			if v == helloTooBig {
				v = helloWhole
			}
			return replayable(v, whole, got, plain)
		},
	} {
		if wrong(r) == "" {
			t.Errorf("no test notices if %s", mistake)
		}
	}
}

func TestReadHello(t *testing.T) {
	big := records(handshake(MaxHello), 16000)
	for name, tc := range map[string]struct {
		in   []byte
		want helloVerdict
		n    int
	}{
		"nothing":                {nil, helloMore, 0},
		"first byte":             {testHello[:1], helloMore, 0},
		"header":                 {testHello[:5], helloMore, 0},
		"all but one byte":       {testHello[:len(testHello)-1], helloMore, 0},
		"whole":                  {testHello, helloWhole, len(testHello)},
		"whole and more":         {append(bytes.Clone(testHello), 1, 2, 3), helloWhole, len(testHello)},
		"in small records":       {records(handshake(100), 3), helloWhole, 104 + 35*5},
		"in records, one short":  {records(handshake(100), 50)[:60], helloMore, 0},
		"http":                   {[]byte("GET / HTTP/1.1\r\n"), helloNotTLS, 0},
		"ssh":                    {[]byte("SSH-2.0-x\r\n"), helloNotTLS, 0},
		"alert record":           {[]byte{21, 3, 1, 0, 2, 1, 0}, helloNotTLS, 0},
		"other version":          {[]byte{22, 2}, helloNotTLS, 0},
		"server hello":           {[]byte{22, 3, 1, 0, 4, 2, 0, 0, 0}, helloNotTLS, 0},
		"empty record":           {[]byte{22, 3, 1, 0, 0}, helloNotTLS, 0},
		"record too long":        {[]byte{22, 3, 1, 0x40, 1}, helloNotTLS, 0},
		"hello too big":          {big[:100], helloTooBig, 0},
		"many records, too big":  {records(append([]byte{1, 0, 0x50, 0}, make([]byte, 0x5000)...), 1000), helloTooBig, 0},
		"second record no hello": {append(records(handshake(100)[:50], 50), 23, 3, 3), helloNotTLS, 0},
	} {
		t.Run(name, func(t *testing.T) {
			if v, n := readHello(tc.in); v != tc.want || n != tc.n {
				t.Errorf("got %v %d, want %v %d", v, n, tc.want, tc.n)
			}
		})
	}
}

func TestReadRealHello(t *testing.T) {
	for name, cfg := range map[string]*tls.Config{
		"post-quantum": {ServerName: "kubernetes", NextProtos: []string{"h2", "http/1.1"}},
		"tls 1.2":      {ServerName: "kubernetes", MaxVersion: tls.VersionTLS12},
	} {
		h := realHello(t, cfg)
		if v, n := readHello(h); v != helloWhole || n != len(h) {
			t.Errorf("%s: %v %d of %d bytes", name, v, n, len(h))
		}
		for i := range h {
			if v, _ := readHello(h[:i]); v != helloMore {
				t.Fatalf("%s: %d bytes are %v", name, i, v)
			}
		}
	}
}

// For any input readHello returns, and never asks for more bytes than can be kept. Further
// bytes do not change a final verdict.
func FuzzReadHello(f *testing.F) {
	f.Add(testHello, uint16(10))
	f.Add(records(handshake(300), 7), uint16(100))
	f.Add([]byte("GET / HTTP/1.1"), uint16(3))
	f.Add(realHello(f, &tls.Config{ServerName: "x"}), uint16(50))
	f.Fuzz(func(t *testing.T, p []byte, cut uint16) {
		v, n := readHello(p)
		switch {
		case v == helloMore && len(p) >= MaxHello:
			t.Fatalf("asks for more after %d bytes", len(p))
		case v == helloWhole && (n < recordHeaderLen+helloHeaderLen || n > len(p) || n > MaxHello):
			t.Fatalf("whole in %d of %d bytes", n, len(p))
		case v != helloWhole && n != 0:
			t.Fatalf("%v with a length of %d", v, n)
		}
		if v == helloWhole {
			if v2, n2 := readHello(p[:n]); v2 != helloWhole || n2 != n {
				t.Fatalf("alone it is %v %d, not whole %d", v2, n2, n)
			}
		}
		if k := int(cut); k < len(p) {
			if v2, n2 := readHello(p[:k]); v2 != helloMore && (v2 != v || n2 != n) {
				t.Fatalf("%d bytes are %v %d, all are %v %d", k, v2, n2, v, n)
			}
		}
	})
}

// A ClientHello that arrives byte by byte, in many records, reaches the backend complete.
func TestHelloByteByByte(t *testing.T) {
	p := start(t, Config{Router: routerOf(server(t, "a", echo)), Hello: true})
	hello := records(handshake(60), 9)
	c := p.dial(t)
	_ = c.SetNoDelay(true)
	for i := range hello {
		must.Get(c.Write(hello[i : i+1]))(t)
	}
	if got := read(t, c, len(hello)); got != string(hello) {
		t.Error("the backend got something else")
	}
	_ = c.CloseWrite()
	if _, err := io.Copy(io.Discard, c); err != nil {
		t.Error(err)
	}
}
