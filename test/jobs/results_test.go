//go:build linux

package jobs

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// results reads the "result" file of each index from dir, a folder that `mezzo cp --all` has written. It returns the
// contents separated by spaces, such as "0:a 2:a".
func results(t *testing.T, dir string, count int) string {
	t.Helper()
	var found []string
	for index := range count {
		if data, err := os.ReadFile(filepath.Join(dir, fmt.Sprint(index), "result")); err == nil {
			found = append(found, strings.TrimSpace(string(data)))
		} else if _, err := os.Stat(filepath.Join(dir, fmt.Sprint(index))); err == nil {
			t.Errorf("index %d has a folder without a result", index)
		}
	}
	return strings.Join(found, " ")
}

func TestCopyAllResultsOfASweep(t *testing.T) {
	t.Parallel()
	c, u := logSite(t, cluster.Site{})
	p, repaired := project{t, t.TempDir()}, filepath.Join(t.TempDir(), "repaired")
	run := func(code string, mem, status int) {
		t.Helper()
		p.write("run.sh", fmt.Sprintf("echo ${MEZZO_INDEX}%s$MEZZO_VERSION >result; [ $MEZZO_INDEX != 3 -o -e %s ]", code, repaired))
		file := p.job("sweep", "count = 13;  max_parallel = 4", fmt.Sprintf(`command = "sh run.sh";  mem = %d;  upload "." {}`, mem))
		says(t, u.mezzo("job", "run", file), status)
	}
	copies := func(want string, status int, texts ...string) {
		t.Helper()
		dir := filepath.Join(t.TempDir(), "new")
		says(t, u.mezzo("cp", "--all", "sweep:result", dir), status, texts...)
		if got := results(t, dir, 13); got != want {
			t.Errorf("the results are %q, want %q", got, want)
		}
	}
	run("a", 32, 1)
	copies("0a1 1a1 2a1 4a1 5a1 6a1 7a1 8a1 9a1 10a1 11a1 12a1", 1, "index 3: failed", "copied 12")

	must(t, os.WriteFile(repaired, nil, 0o644))
	run("a", 64, 0)
	copies("0a1 1a1 2a1 3a2 4a1 5a1 6a1 7a1 8a1 9a1 10a1 11a1 12a1", 0)

	// Changing the code reruns all indexes. If an index fails now, its earlier result isn't used instead.
	must(t, os.Remove(repaired))
	run("b", 64, 1)
	run("c", 64, 1)
	ended := u.serving("sweep", 0).Ended
	last := ended[len(ended)-1]
	sandboxes, _ := filepath.Glob(filepath.Join(c.Agents[0].Dir, "*/*/*/frameworks/*/executors", last.ID))
	if len(sandboxes) != 1 {
		t.Fatalf("instance %s has the sandboxes %q", last.ID, sandboxes)
	}
	must(t, os.RemoveAll(sandboxes[0]))
	rest := strings.Fields(strings.Replace(" 0c4 1c4 2c4 4c4 5c4 6c4 7c4 8c4 9c4 10c4 11c4 12c4", fmt.Sprintf(" %dc4", last.Index), "", 1))
	copies(strings.Join(rest, " "), 1, "index 3: failed", fmt.Sprintf("index %d: ", last.Index), "sandbox was deleted")

	c.Agents[0].Kill()
	copies("", 1, "index 0: ", "index 12: ", "copied 0")
	says(t, u.mezzo("cp", "--all", "--index=1", "sweep:result", t.TempDir()), 2, "without --index")
	says(t, u.mezzo("cp", "--all", "gone:result", t.TempDir()), 1, "not found")
}
