package initproto

import (
	"bytes"
	"io"
	"reflect"
	"testing"

	"pgregory.net/rapid"
)

func readFrom(b []byte) func([]byte) error {
	r := bytes.NewReader(b)
	return func(into []byte) error {
		_, err := io.ReadFull(r, into)
		return err
	}
}

func TestMessageRoundTrip(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		m := Message{rapid.Byte().Draw(t, "version"), rapid.Byte().Draw(t, "kind"), rapid.SliceOfN(rapid.Byte(), 0, 50).Draw(t, "body")}
		b := AppendMessage([]byte("before"), m)[len("before"):]
		if got, err := ReadMessage(readFrom(b)); err != nil || !reflect.DeepEqual(got, m) {
			t.Fatalf("got %+v, %v; want %+v", got, err, m)
		}
		if _, err := ReadMessage(readFrom(b[:len(b)-1])); err == nil {
			t.Fatal("an incomplete message is accepted")
		}
	})
}

// Requests of version 1 stay as they are, because running containers know no others.
func TestSignalRequest(t *testing.T) {
	t.Parallel()
	want := []byte{'M', 'Z', 1, 1, 0, 0, 0, 4, 0, 0, 0, 15}
	m := SignalRequest(15)
	if got := AppendMessage(nil, m); !bytes.Equal(got, want) || m.Number() != 15 {
		t.Errorf("got %v, want %v", got, want)
	}
	if _, err := ReadMessage(readFrom([]byte{'M', 'Z', 1, 1, 0, 1, 0, 0})); err == nil {
		t.Error("a body of 64 KiB is accepted")
	}
}
