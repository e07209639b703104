package structure

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// Operators paste the commands in the docs, as root and on machines that have other users.
func TestDocumentedCommandsAreSafeAmongOtherUsers(t *testing.T) {
	t.Parallel()
	pages, err := filepath.Glob("../../docs/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("found no pages: %v", err)
	}
	for _, page := range append(pages, "../../README.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for pattern, problem := range map[string]string{
			`DESTDIR=(/var)?/tmp/\S*`:             "another user can create the folder first",
			`curl .*(-u|--user) \S*:\S+`:          "other users can read the secret",
			`curl .*Authorization: [^"']*\$[^"]*`: "other users can read the token",
			`> ?(/var)?/tmp/\S*`:                  "another user can create the file first",
			`(?m)^touch .*\nchmod .*`:             "another user can open the file before the chmod",
			"(?m)ssh .*tar -C / -x($|`)":          "the files keep their user ID, which may be a tenant's there",
		} {
			if command := regexp.MustCompile(pattern).Find(text); command != nil {
				t.Errorf("%s: %s: %s", page, command, problem)
			}
		}
	}
}
