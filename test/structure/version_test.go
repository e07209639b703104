package structure

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/version"
)

// The Python packages, the plugins and the changelog must all use the version that version.Number returns.
func TestOneVersion(t *testing.T) {
	t.Parallel()
	number := regexp.QuoteMeta(version.Number())
	for files, want := range map[string]string{
		"*/python/pyproject.toml": `(?m)^version = "` + number + `"$`,
		"plugins/*/main.go":       `serve\.\w+\("\w+", version\.(Number|Mezzo)\(\),`,
		"CHANGELOG.md":            `(?m)^## ` + number + `$`,
	} {
		paths, err := filepath.Glob(filepath.Join("../..", files))
		if len(paths) == 0 {
			t.Errorf("found no %s (%v)", files, err)
		}
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if !regexp.MustCompile(want).Match(text) {
				t.Errorf("%s doesn't have the version %s: nothing matches %s", path, version.Number(), want)
			}
		}
	}
}
