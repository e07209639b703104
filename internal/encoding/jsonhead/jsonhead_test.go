package jsonhead

import (
	"os"
	"path/filepath"
	"testing"
)

func TestRead(t *testing.T) {
	t.Parallel()
	type result struct {
		a            int
		more, failed bool
	}
	for text, want := range map[string]result{
		`{"a": 1}`:         {a: 1},
		`{"a": 1, "b": [!`: {a: 1, more: true},
		`{"b": 2, "a": 1}`: {more: true},
		`{"a": 1 `:         {a: 1, failed: true},
		`{"a": "text"}`:    {failed: true},
		`["a", 1]`:         {failed: true},
		``:                 {failed: true},
	} {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var got result
		more, err := Read(path, map[string]any{"a": &got.a})
		if got.more, got.failed = more, err != nil; got != want {
			t.Errorf("%s: got %+v (%v), want %+v", text, got, err, want)
		}
	}
}
