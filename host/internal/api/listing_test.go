package api_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestListingOfAFile(t *testing.T) {
	t.Parallel()
	m := newMachine(t, nil)
	spec := m.run("F1", "t1")
	if err := os.WriteFile(filepath.Join(spec.Sandbox, "stdout"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	path := "/frameworks/F1/executors/t1/runs/latest/stdout"
	if resp, text := m.post(t, `{"type": "LIST_FILES", "list_files": {"path": "`+path+`"}}`); text != `{"type":"LIST_FILES","list_files":{}}` {
		t.Errorf("LIST_FILES: got %s %s, want no files", resp.Status, text)
	}
	if resp, text := m.get(t, "/files/browse?path="+path); text != "[]" {
		t.Errorf("/files/browse of a file: got %s %s, want []", resp.Status, text)
	}
	if resp, text := m.get(t, "/files/browse?path="+filepath.Dir(path)); !strings.Contains(text, `"path":"`+path+`"`) {
		t.Errorf("/files/browse of the directory: got %s %s, want the file", resp.Status, text)
	}
}
