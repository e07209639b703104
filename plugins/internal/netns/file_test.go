//go:build linux

package netns

import (
	"os"
	"path/filepath"
	"testing"
)

// A server on the machine's loopback interface is no use to a container.
func TestMachineResolver(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	usual, systemd := filepath.Join(dir, "resolv.conf"), filepath.Join(dir, "systemd")
	for content, want := range map[string]string{
		"nameserver 127.0.0.53\noptions edns0\n":       "forwarded",
		"nameserver 127.0.0.1\nnameserver 10.0.0.1\n":  "nameserver 127.0.0.1\nnameserver 10.0.0.1\n",
		"search example.org\n# nameserver 127.0.0.1\n": "search example.org\n# nameserver 127.0.0.1\n",
		"nameserver ::1\n":                             "forwarded",
	} {
		for file, text := range map[string]string{usual: content, systemd: "forwarded"} {
			if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := machineResolver(usual, systemd); string(got) != want || err != nil {
			t.Errorf("%q: got %q, %v, want %q", content, got, err, want)
		}
	}
}
