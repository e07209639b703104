package upload

import (
	"crypto/sha256"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// Uploads that earlier releases stored can still be read in full, with and without encryption.
func TestPromisedFormats(t *testing.T) {
	t.Parallel()
	content := gzipMagic + "the files of a job"
	digest := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(content)))
	keys, err := store.ParseKeys(strings.Repeat("11", 16))
	recorded.Must(t, err)
	if recorded.Recording() {
		f := &Folder{Dir: t.TempDir(), Quota: 1 << 20, Used: func(string) map[string]bool { return nil }}
		recorded.Must(t, f.Put("plain", digest, int64(len(content)), strings.NewReader(content)))
		f.Keys = keys
		recorded.Must(t, f.Put("encrypted", digest, int64(len(content)), strings.NewReader(content)))
		recorded.SaveFolder(t, "uploads", f.Dir)
		return
	}
	recorded.Each(t, "uploads.tar.gz", func(t *testing.T, d recorded.Data) {
		f := &Folder{Dir: d.Unpack(t, t.TempDir()), Keys: keys}
		recorded.Must(t, f.Recover())
		for _, team := range []string{"plain", "encrypted"} {
			r, size, err := f.Open(team, digest)
			recorded.Must(t, err)
			got, err := io.ReadAll(r)
			if recorded.Must(t, err, r.Close()); string(got) != content || size != int64(len(content)) {
				t.Errorf("team %s has %d bytes: %q", team, size, got)
			}
		}
	})
}
