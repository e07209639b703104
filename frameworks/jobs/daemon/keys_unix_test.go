//go:build unix

package daemon

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestEncryptionKeyFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	key := []byte(strings.Repeat("a", 64) + "\r\n")
	if err := errors.Join(os.MkdirAll(in("data/sub"), 0o700), os.WriteFile(in("data/sub/key"), key, 0o600), os.WriteFile(in("data.key"), key, 0o600),
		os.WriteFile(in("open"), key, 0o600), os.Chmod(in("open"), 0o644), os.WriteFile(in("empty"), nil, 0o600),
		os.Symlink(in("data/sub/key"), in("link")), os.Symlink(in("data"), in("alias"))); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"data.key": "", "data/sub/key": "inside data_dir", "link": "inside data_dir", "open": "chmod 600", "empty": "no key", "missing": "no such file",
	} {
		for _, data := range []string{"data", "alias"} {
			o, err := (&Config{DataDir: in(data), EncryptionKeyFile: in(name)}).StoreOptions(nil)
			if want == "" && len(o.Keys) != 1 || (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%s with %s: error = %v, want %q", name, data, err, want)
			}
		}
	}
}
