package listener

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// Backups were encrypted with a key's exact bytes, even if they look like a byte order mark.
func TestSharedKeysAreNotDecoded(t *testing.T) {
	t.Parallel()
	const digits = "0123456789abcdef0123456789abcdef"
	for _, key := range []string{"\ufeff" + digits, "\xff\xfe" + digits} {
		path := filepath.Join(t.TempDir(), "cluster.key")
		if err := os.WriteFile(path, []byte(key+"\r\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadSharedKeys(path); err != nil || !slices.Equal(got, []string{key}) {
			t.Errorf("%q: got %q, %v", key, got, err)
		}
	}
}
