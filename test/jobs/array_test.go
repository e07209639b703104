//go:build linux

package jobs

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func sortedLines(t *testing.T, path string) []string {
	t.Helper()
	data, err := os.ReadFile(path)
	must(t, err)
	return slices.Sorted(strings.Lines(string(data)))
}

func TestArraySurvivesKills(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{NoAuthorizer: true})
	c.Start()
	s, dir := c.StartJobs(), t.TempDir()
	u := newUser(t, leader.Login{}, s)
	// Index 7 fails until it's fixed. Each group of ten indexes waits for its own gate file, so that the kills happen in
	// the middle of the run.
	array := fmt.Sprintf(`type = "batch";  count = 30;  max_parallel = 4;  restart { retries = 1 }
		task { command = "cd %s; until [ -e gate$((MEZZO_INDEX / 10)) ]; do sleep 0.1; done; [ $MEZZO_INDEX != 7 -o -e fixed ] && echo $MEZZO_INDEX >>done" }`, dir)
	says(t, u.run("a", array, "--detach"), 0)
	u.serving("a", 4)
	says(t, u.mezzo("job", "status", "a"), 0, "run 1, 0 of 30 done")
	for gate := range 2 {
		cluster.Write(t, dir, fmt.Sprint("gate", gate), "")
		u.await("a", "progress", func(s api.Status) bool { return s.LastRun().Succeeded > 10*gate })
		s.Kill()
		s.Start()
	}
	u.await("a", "the last gate", func(s api.Status) bool { return s.LastRun().Succeeded == 19 && len(s.LastRun().Array.Failed) == 1 })
	says(t, u.mezzo("job", "status", "a"), 0, "run 1, 19 of 30 done, 1 failed", "Failed indexes: 7\n")
	cluster.Write(t, dir, "gate2", "")
	u.await("a", "the end", func(s api.Status) bool { return s.LastRun().Phase == job.Failed })
	says(t, u.run("a", array), 1, "run 2 failed: 1 of 30 indexes failed: 7", "run the file again")
	cluster.Write(t, dir, "fixed", "")
	says(t, u.run("a", array), 0, "run 3 succeeded")

	var want []string
	for index := range 30 {
		want = append(want, fmt.Sprintln(index))
	}
	slices.Sort(want)
	if got := sortedLines(t, filepath.Join(dir, "done")); !slices.Equal(got, want) {
		t.Errorf("these indexes have succeeded: %q", got)
	}
}

func TestDispatch(t *testing.T) {
	t.Parallel()
	c := newCluster(t, cluster.Site{NoAuthorizer: true})
	c.Start()
	s, dir := c.StartJobs(), t.TempDir()
	u := newUser(t, leader.Login{}, s)
	says(t, u.run("t", fmt.Sprintf(`type = "batch";  parameter "TEXT" {};  parameter "STATUS" { default = 0 }
		task { command = "cd %s; until [ -e gate ]; do sleep 0.1; done; echo \"$TEXT\" >>said; exit $STATUS" }`, dir)),
		0, `mezzo job dispatch t TEXT=... [STATUS="0"]`)
	dispatch := func(args ...string) cluster.Result {
		return u.mezzo(append([]string{"job", "dispatch", "t"}, args...)...)
	}
	says(t, dispatch("TXT=a"), 1, `no parameter "TXT"`, "TEXT is missing")
	says(t, dispatch("TEXT"), 1, "NAME=VALUE")
	says(t, dispatch("TEXT=a", "TEXT=b"), 1, "twice")

	const tricky = `a=$(echo b) "c"; 'd'`
	var first job.Dispatched
	must(t, json.Unmarshal([]byte(says(t, dispatch("TEXT="+tricky, "--detach", "-o", "json"), 0)), &first))
	says(t, dispatch("TEXT=b", "--id=b", "--detach"), 0, "t/dispatch-b")
	says(t, dispatch("TEXT=never", "--id=stopped", "--detach"), 0)
	u.serving(first.Job, 1)
	u.serving("t/dispatch-b", 1)
	says(t, u.mezzo("job", "stop", "t/dispatch-stopped"), 0)
	says(t, dispatch("TEXT=never", "--id=stopped"), 1, "t/dispatch-stopped: stopped")
	s.Kill()
	s.Start()
	cluster.Write(t, dir, "gate", "")
	u.await(first.Job, "the end", func(s api.Status) bool { return s.LastRun().Phase == job.Succeeded })
	says(t, dispatch("TEXT=b", "--id=b"), 0, "t/dispatch-b: run 1 succeeded")
	says(t, dispatch("TEXT=c", "STATUS=3"), 1, "run 1 failed", "mezzo logs")
	says(t, u.mezzo("job", "status", "t/dispatch-b"), 0, `Parameter TEXT="b"`)
	if got := sortedLines(t, filepath.Join(dir, "said")); !slices.Equal(got, []string{tricky + "\n", "b\n", "c\n"}) {
		t.Errorf("the dispatches have said %q", got)
	}
}
