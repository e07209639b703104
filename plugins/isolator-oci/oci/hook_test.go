//go:build linux

package oci

import (
	"os"
	"os/exec"
	"testing"
)

func TestHookReadsItsInput(t *testing.T) {
	t.Parallel()
	hook := exec.CommandContext(t.Context(), os.Args[0], moveArgument, t.TempDir())
	input, err := hook.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := hook.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := input.Write(make([]byte, 1<<20)); err != nil { // more than the pipe holds
		t.Error(err)
	}
	_ = input.Close()
	_ = hook.Wait() // ignore the result, because the hook has no container to move
}
