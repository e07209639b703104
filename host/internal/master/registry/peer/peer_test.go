package peer

import (
	"log/slog"
	"net"
	"strings"
	"testing"
)

func TestOnlyMastersConnect(t *testing.T) {
	t.Parallel()
	key := func(letters ...string) *Key {
		for i := range letters {
			letters[i] = strings.Repeat(letters[i], 32)
		}
		k, err := NewKey(letters...)
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l, address := NewListener(tcp, key("a", "b"), slog.New(slog.DiscardHandler)), tcp.Addr().String()
	defer l.Close()
	go l.Serve(func(Hello) (Status, error) { return Status{ID: "me"}, nil })
	anonymous := key("a")
	anonymous.tls.Certificates = nil
	for name, k := range map[string]*Key{
		"good: same": key("a"), "good: next key": key("b", "a"), "unknown client": key("c", "a"), "unknown server": key("b"), "no certificate": anonymous,
	} {
		if status, err := k.Greet(t.Context(), address, Hello{Purpose: Ask}); (status.ID == "me") != strings.HasPrefix(name, "good") {
			t.Errorf("%s: %v, %v", name, status, err)
		}
	}
	if _, err := NewKey("short"); err == nil {
		t.Error("a short key was accepted")
	}
}
