package state

import (
	"log/slog"
	"net"
	"testing"
	"time"
)

func TestUnknownNamesDoNotFailTheStart(t *testing.T) {
	t.Parallel()
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	const unknown = "no..such:2181" // this name is invalid, so resolving it fails without a DNS query
	for servers, valid := range map[string]bool{unknown: true, unknown + "," + server.Addr().String(): true, "": false, "a:1:2": false} {
		z, err := connect(ZooKeeper{Servers: servers, Timeout: time.Minute}, slog.New(slog.DiscardHandler))
		if (err == nil) != valid {
			t.Fatalf("%q: got %v", servers, err)
		}
		if valid {
			defer z.close()
		}
	}
	conn, err := server.Accept() // the client still connects to the server whose address is valid
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}
