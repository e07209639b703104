package daemon

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestMastersInAFileNeedTLS(t *testing.T) {
	t.Parallel()
	for masters, want := range map[string]string{"m1:5050,http://m2:5050\n": "unencrypted", "m1:5050,m2:5050\n": "there is no team"} {
		file := filepath.Join(t.TempDir(), "masters")
		if err := os.WriteFile(file, []byte(masters), 0o600); err != nil {
			t.Fatal(err)
		}
		c := Config{Masters: []string{"file://" + file}, CAFile: "ca.pem"}
		if err := c.Normalize(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", masters, err, want)
		}
	}
}
