package recorded

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Programs returns a folder with a release's programs. That's MEZZO_RELEASE_BIN if it holds the right release, or else a cached build.
func Programs(t *testing.T, release string) string {
	t.Helper()
	if given := os.Getenv("MEZZO_RELEASE_BIN"); given != "" {
		bin, err := filepath.Abs(given)
		Must(t, err)
		version := versionIn(t, bin)
		if strings.Contains(version, release) {
			return bin
		}
		t.Logf("ignoring MEZZO_RELEASE_BIN, which doesn't have the release %s: %s", release, version)
	}
	cache, err := os.UserCacheDir()
	Must(t, err)
	bin := filepath.Join(cache, "mezzo-test", "release-"+release)
	if _, err := os.Stat(bin); err != nil {
		build(t, release, bin)
	}
	if version := versionIn(t, bin); !strings.Contains(version, release) {
		t.Fatalf("%s doesn't have the release %s: %s", bin, release, version)
	}
	return bin
}

func versionIn(t *testing.T, bin string) string {
	t.Helper()
	return Run(t, bin, filepath.Join(bin, "mezzo"), "--version")
}

// build builds a release in a temporary folder and then renames the folder to bin, so an interrupted build never looks complete.
func build(t *testing.T, release, bin string) {
	t.Helper()
	Must(t, os.MkdirAll(filepath.Dir(bin), 0o755))
	draft, err := os.MkdirTemp(filepath.Dir(bin), "release-draft-")
	Must(t, err)
	defer os.RemoveAll(draft)
	Run(t, Checkout(t, release), "env", "-u", "MAKEFLAGS", "make", "programs", "VERSION="+release, "BIN="+draft+"/bin")
	renamed := os.Rename(draft+"/bin", bin)
	if _, err := os.Stat(bin); err != nil { // another test may have been faster
		t.Fatal(renamed)
	}
}
