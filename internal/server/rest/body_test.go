package rest

import (
	"strconv"
	"testing"
)

// Error messages quote parts of a request, such as an unknown field, so escapedSize must allow for the length of the quoted text.
func TestEscapedSizeCoversQuotedText(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"\x7f", "\u0080", "\u2028", "\ue000", "\U000f0000", "\xff"} {
		if got, want := escapedSize([]byte(text)), len(strconv.Quote(text))-len(`""`); got < want {
			t.Errorf("%q counts as %d bytes, but has %d in quotes", text, got, want)
		}
	}
	if plain := "{\r\n\t\"größe\": \"大\"}"; escapedSize([]byte(plain)) != len(plain) {
		t.Errorf("%q counts as more than its length", plain)
	}
}

// OnOwnStack must pass a panic on to its caller. A panic that stayed in the new goroutine would crash the whole process.
func TestPanicReachesTheServer(t *testing.T) {
	t.Parallel()
	defer func() {
		if recover() == nil {
			t.Error("the panic was lost")
		}
	}()
	OnOwnStack(func() { panic("bug") })
}
