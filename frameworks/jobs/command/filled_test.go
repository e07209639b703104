package command

import (
	"os"
	"path/filepath"
	"testing"
)

func TestBlankUploads(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, c := range []struct {
		name, content              string
		folderIsBlank, fileIsBlank bool
	}{
		{".gitkeep", "", true, true},
		{".gitignore", "*", true, false},
		{".env", "A=1", false, false},
		{"photo", "1", false, false},
	} {
		file := filepath.Join(dir, c.name)
		if err := os.WriteFile(file, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		if isBlank(dir) != c.folderIsBlank || isBlank(file) != c.fileIsBlank {
			t.Errorf("with %s: the folder is blank: %t, the file: %t", c.name, isBlank(dir), isBlank(file))
		}
	}
}
