//go:build linux

package jobs

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func TestTailOfAnEndedJob(t *testing.T) {
	t.Parallel()
	_, u := logSite(t, cluster.Site{})
	for _, run := range []string{"first", "second"} {
		says(t, u.run("lab/sum", `type = "batch";  count = 3;  task { command = "echo `+run+` $MEZZO_INDEX" }`), 0)
	}
	u.prints("lab/sum.0 | second 0\nlab/sum.1 | second 1\nlab/sum.2 | second 2\n", "tail", "lab/sum")
	u.prints("sum.0 | second 0\nsum.1 | second 1\nsum.2 | second 2\n", "tail", "lab/")
	says(t, u.mezzo("tail", "-f", "lab/sum"), 0, "second 0", "second 1", "second 2")
	says(t, u.mezzo("tail", "lab/nothing"), 1, "not found")
}

func TestOutputOfChecksStaysOutOfTheLog(t *testing.T) {
	t.Parallel()
	_, u := logSite(t, cluster.Site{})
	dir := t.TempDir()
	check := `ready { command = "echo asking && echo refused >&2 && test -e ` + dir + `/up" }`
	says(t, u.run("db", `task {;  command = "echo started >&2 && exec sleep 1000";  `+check+`;  }`, "--detach"), 0)
	u.await("db", "the check's output", func(s api.Status) bool { return strings.Contains(s.NotReady, "asking refused") })
	cluster.Write(t, dir, "up", "")
	u.serving("db", 1)
	u.prints("started\n", "logs", "--both", "db")
}
