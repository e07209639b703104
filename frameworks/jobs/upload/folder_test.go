package upload

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func fails(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

const sampleSize = 400 << 10

func sample(letter string) (digest, content string) {
	content = gzipMagic + strings.Repeat(letter, sampleSize-len(gzipMagic))
	return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(content))), content
}

// newFolder returns a Folder whose quota allows two samples per team.
func newFolder(t *testing.T, used map[string]bool) *Folder {
	return &Folder{Dir: filepath.Join(t.TempDir(), "uploads"), MaxSize: sampleSize, Quota: 1 << 20, Used: func(string) map[string]bool { return used }}
}

func put(f *Folder, team, letter string) (digest string, _ error) {
	digest, content := sample(letter)
	return digest, f.Put(team, digest, sampleSize, strings.NewReader(content))
}

func TestBadUploadsLeaveNothing(t *testing.T) {
	t.Parallel()
	f := newFolder(t, nil)
	digest, content := sample("a")
	_, other := sample("b")
	for want, r := range map[string]io.Reader{
		"after 9 of":         io.MultiReader(strings.NewReader(content[:9]), iotest.ErrReader(io.ErrUnexpectedEOF)),
		"were announced":     strings.NewReader(content[:9]),
		"bytes that were":    strings.NewReader(content + "more"),
		"match its digest":   strings.NewReader(other),
		"compressed with gz": strings.NewReader("PK" + content[2:]),
	} {
		fails(t, f.Put("ml", digest, sampleSize, r), want)
	}
	if left, err := os.ReadDir(f.dir("ml")); err != nil || len(left) > 0 {
		t.Errorf("left %v, %v", left, err)
	}
	must(t, f.Check("ml", digest, sampleSize)) // the failed uploads have released their quota
	fails(t, f.Check("ml", digest, sampleSize+1), "max_upload_mib")
}

func TestQuotaAndSweep(t *testing.T) {
	t.Parallel()
	used := map[string]bool{}
	f := newFolder(t, used)
	a, err := put(f, "ml", "a")
	must(t, err)
	b, err := put(f, "ml", "b")
	must(t, err)
	used[a] = true
	_, err = put(f, "ml", "c")
	fails(t, err, "team_uploads_mib")
	if f.Keep("shop", a) {
		t.Error("another team has the upload")
	}
	_, err = put(f, "shop", "c")
	must(t, err)

	for _, digest := range []string{a, b} {
		must(t, os.Chtimes(f.path("ml", digest), time.Time{}, time.Now().Add(-2*shortGrace)))
	}
	c, err := put(f, "ml", "c")
	must(t, err)
	if f.Sweep(time.Now().Add(grace / 2)); !f.Keep("ml", a) || f.Keep("ml", b) || !f.Keep("ml", c) {
		t.Error("only the unused upload should have made room")
	}
	if f.Sweep(time.Now().Add(2 * grace)); !f.Keep("ml", a) || f.Keep("ml", c) || f.Limits("shop").Used != 0 {
		t.Error("only the used upload should outlast its grace period")
	}
}

func TestRecoverEncryptsWithTheFirstKey(t *testing.T) {
	t.Parallel()
	f := newFolder(t, nil)
	digest, err := put(f, "ml", "a")
	must(t, err)
	must(t, os.WriteFile(filepath.Join(f.dir("ml"), partial+"1"), nil, 0o600))
	old, current := strings.Repeat("11", 16), strings.Repeat("22", 16)
	for _, keys := range []string{old, current + "\n" + old, current} {
		f.Keys, err = store.ParseKeys(keys)
		must(t, err)
		must(t, f.Recover())
		must(t, f.verify("ml", digest, anySize))
		stored, err := os.ReadFile(f.path("ml", digest))
		if must(t, err); bytes.Contains(stored, []byte("aaaaaaaa")) {
			t.Fatal("the upload isn't encrypted")
		}
	}
	if left, _ := os.ReadDir(f.dir("ml")); len(left) != 1 {
		t.Errorf("left %v", left)
	}
	keys := f.Keys
	f.Keys = nil
	fails(t, f.verify("ml", digest, anySize), "encryption_key_file") // verify must not delete the copy just because the key is missing
	f.Keys = keys
	must(t, os.Truncate(f.path("ml", digest), 1000))
	if fails(t, f.verify("ml", digest, anySize), "damaged"); f.Keep("ml", digest) {
		t.Error("a damaged copy has stayed")
	}
}
