package strangers

import (
	"net"
	"testing"
)

func TestGarbageCountsOnlyStrangers(t *testing.T) {
	t.Parallel()
	raw, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := Limit(raw, Handshakes(1<<20))
	defer l.Close()
	const once = 2*garbagePerStep + garbagePerByte
	for _, trusted := range []bool{false, true} {
		client, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		_, _ = client.Write([]byte("ab"))
		server, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if _, _ = server.Read(make([]byte, 1)); trusted {
			Trust(server)() // it's idle again after a request
			_, _ = server.Read(make([]byte, 1))
		}
		if _ = server.Close(); l.Garbage() != once {
			t.Errorf("trusted %t: %d bytes, want %d", trusted, l.Garbage(), once)
		}
	}
}
