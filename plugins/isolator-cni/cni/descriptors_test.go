//go:build linux

package cni

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

// The kernel reuses inode numbers of sockets that are still open. Another user's listener with the same number must not get a task killed.
// That takes hours to arrange, so the test makes up the kernel's table.
func TestListenerWithTheSameInodeNumber(t *testing.T) {
	t.Parallel()
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(socket)
	var own unix.Stat_t
	if err := unix.Fstat(socket, &own); err != nil {
		t.Fatal(err)
	}
	const line = "0: 00000000:%04X 00000000:0000 0A 00000000:00000000 00:00000000 00000000 %d 0 %d 1\n"
	text := fmt.Appendf(nil, "heading\n"+line+line, 80, own.Uid, own.Ino, 81, own.Uid+1, own.Ino)
	table := filepath.Join(t.TempDir(), "tcp")
	if err := os.WriteFile(table, text, 0o600); err != nil {
		t.Fatal(err)
	}
	sockets := map[string]uint64{}
	addListeners(sockets, table)
	if ports, _ := portsOf(os.Getpid(), maxDescriptors, sockets); !slices.Equal(ports, []uint64{80}) {
		t.Errorf("the process is blamed for the ports %v, want only 80", ports)
	}
}
