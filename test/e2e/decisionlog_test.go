//go:build linux

package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// If the decision log can't be written, `mezzo doctor` and `mezzo plugin list` report the problem, and the master stays healthy.
func TestUnwritableDecisionLog(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Site{Authorizer: `user = "dynamic"`})
	folder := filepath.Join(c.Dir, "decisions")
	if err := errors.Join(os.Mkdir(folder, 0o755), os.Chmod(c.Dir, 0o755), os.Chmod(filepath.Dir(c.Dir), 0o755)); err != nil {
		t.Fatal(err)
	}
	config := replaced(t, c.Master.Args[1], "policies =", fmt.Sprintf("decision_log { file = %q }\npolicies =", folder+"/log"))
	warns := func() bool {
		return strings.Contains(cluster.Command(t, "mezzo", "doctor", config).Stdout, "can't write the decision log")
	}
	if !warns() {
		t.Error("the doctor doesn't warn")
	}
	c.Master.Args[1] = config
	c.Master.Start()
	defer c.Master.End(syscall.SIGTERM)
	list := func() string {
		c.Mezzo("log-level", "normal") // make the authorizer log a decision
		return c.Mezzo("plugin", "list").Stdout
	}
	awaitText(t, list, "aren't reaching the decision log: .*permission denied")
	if r := cluster.Ask(t, http.MethodGet, c.Address, "/health", "", nil); r.Status != http.StatusOK {
		t.Errorf("/health: %d %s", r.Status, r.Body)
	}

	if err := os.Chmod(folder, 0o777); err != nil {
		t.Fatal(err)
	}
	awaitText(t, textOf(folder, "log"), "decision_id")
	cluster.Eventually(t, "the warning ends", func() error {
		if text := list(); strings.Contains(text, "aren't reaching") {
			return errors.New(text)
		}
		return nil
	})
	if warns() {
		t.Error("the doctor warns about a log that works")
	}
	if files, _ := os.ReadDir(folder); len(files) != 1 {
		t.Errorf("the folder has %v", files)
	}
}
