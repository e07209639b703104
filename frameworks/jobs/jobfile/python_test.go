package jobfile

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestPackagesCarryPythonModules(t *testing.T) {
	t.Parallel()
	for arguments, want := range map[string]string{
		`"workers"`:         "__init__.py jobs.py login.py workers.py",
		`"login", "login"`:  "__init__.py login.py",
		`"login", "absent"`: `no module "absent"`,
		`"../python"`:       `no module "../python"`,
		`null`:              "must not be null",
	} {
		f, err := Read("package", strings.NewReader(withCommand("\"true\"\nfiles = python_modules("+arguments+")")))
		if err != nil {
			t.Fatal(err)
		}
		jobs, err := f.Jobs(nil)
		if err != nil {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %s", arguments, err, want)
			}
			continue
		}
		paths := strings.Join(slices.Sorted(maps.Keys(jobs[0].Task.Files)), " ")
		if got := strings.ReplaceAll(paths, "mezzo_framework/", ""); got != want {
			t.Errorf("%s: got %s, want %s", arguments, got, want)
		}
	}
}
