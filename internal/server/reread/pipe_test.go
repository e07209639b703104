//go:build linux

package reread

import (
	"fmt"
	"log/slog"
	"os"
	"testing"
)

// A secret can come from a pipe, as with <(command) in a shell.
func TestPipeIsReadOnce(t *testing.T) {
	t.Parallel()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	_, err = w.WriteString("secret\n")
	if _ = w.Close(); err != nil {
		t.Fatal(err)
	}
	v, err := Secret(slog.Default(), fmt.Sprint("/dev/fd/", r.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	if v.look(); v.Get() != "secret" {
		t.Errorf("got %q", v.Get())
	}
}
