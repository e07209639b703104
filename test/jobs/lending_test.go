//go:build linux

package jobs

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// startTwoTeams starts two agents with 4 CPUs each. alice is in the "vision" team, and bob is in the "speech" team.
func startTwoTeams(t *testing.T) *sharedSite {
	s := startSharedSiteWith(t, cluster.Site{Agents: 2})
	s.join("")
	says(t, s.apply(`
		team "vision" { members = ["alice"] }
		team "speech" { members = ["bob"] }`, "--yes"), 0)
	return s
}

func (s *sharedSite) submit(who, text string) {
	s.T.Helper()
	says(s.T, s.as(who, "job", "run", "--detach", cluster.Write(s.T, s.T.TempDir(), "job.hcl", text)), 0)
}

// awaitTasks waits until a job has exactly count running tasks, and returns their IDs.
func (s *sharedSite) awaitTasks(who, job string, count int) (ids []string) {
	s.T.Helper()
	cluster.Eventually(s.T, fmt.Sprintf("%s has %d tasks", job, count), func() error {
		ids = slices.DeleteFunc(s.tasks(who), func(id string) bool { return !strings.HasPrefix(id, job+".") })
		if len(ids) != count {
			return fmt.Errorf("it has %v\n%s\n%s", ids, s.as(who, "job", "status", job), s.as("operator", "queue"))
		}
		return nil
	})
	return ids
}

func (s *sharedSite) awaitOutput(who, text string, command ...string) {
	s.T.Helper()
	cluster.Eventually(s.T, fmt.Sprintf("%v says %q", command, text), func() error {
		if r := s.as(who, command...); !strings.Contains(r.Stdout, text) {
			return fmt.Errorf("%s", r)
		}
		return nil
	})
}

func TestLendAndTakeBack(t *testing.T) {
	t.Parallel()
	s := startTwoTeams(t)
	says(t, s.as("bob", "quota", "set", "vision", "--borrow"), 1, "not allowed")
	says(t, s.as("operator", "quota", "set", "vision", "--lend", "cpus:4"), 1, "guaranteed only 0")
	says(t, s.as("operator", "quota", "set", "vision", "--guarantee", "cpus:6", "--lend", "cpus:5", "--notice", "2s"), 0, "lends up to cpus:5, with 2s notice")

	// The service gets only the resources that aren't guaranteed to any team.
	s.submit("bob", `job "api" {
		count = 3
		task {
			cpus    = 1
			command = "exec sleep 1000"
		}
	}`)
	service := s.awaitTasks("bob", "api", 2)
	s.submit("bob", `job "sweep" {
		type        = "batch"
		count       = 6
		preemptible = true
		task {
			cpus         = 1
			kill_timeout = "1m"
			command      = "trap 'touch saved; exit 1' TERM; touch ready; sleep 1000 & wait"
		}
		restart { retries = 0 }
	}`)
	borrowers := s.awaitTasks("bob", "sweep", 5)
	s.awaitOutput("operator", "has lent cpus:5", "quota")
	s.awaitFiles("ready", 5)

	// A new leading master learns from the agents which tasks run on borrowed resources.
	s.Master.Kill()
	s.Master.Start()
	s.awaitOutput("operator", "has lent cpus:5", "quota")

	s.submit("alice", `job "train" {
		type  = "batch"
		gang  = true
		count = 3
		task {
			cpus    = 1
			command = "exec sleep 1000"
		}
	}`)
	s.awaitTasks("alice", "train", 3)
	left := s.awaitTasks("bob", "sweep", 3) // one CPU was free, so only two borrowers had to stop
	s.awaitFiles("saved", 2)
	if slices.ContainsFunc(left, func(id string) bool { return !slices.Contains(borrowers, id) }) {
		t.Errorf("the borrowers were %v, and now they are %v", borrowers, left)
	}

	// Once the lender's job stops, sweep's preempted instances run again, even though sweep has no retries.
	says(t, s.as("alice", "job", "stop", "train"), 0)
	s.awaitTasks("bob", "sweep", 5)
	if now := s.awaitTasks("bob", "api", 2); !slices.Equal(slices.Sorted(slices.Values(now)), slices.Sorted(slices.Values(service))) {
		t.Errorf("the service had the tasks %v, and now has %v", service, now)
	}
	says(t, s.as("operator", "quota", "remove", "vision"), 0)
	s.awaitTasks("bob", "api", 3)
}

// awaitFiles waits until exactly count sandboxes have a file with the given name.
func (s *sharedSite) awaitFiles(name string, count int) {
	s.T.Helper()
	cluster.Eventually(s.T, fmt.Sprintf("%d sandboxes have the file %s", count, name), func() error {
		found := 0
		for _, a := range s.Agents {
			_ = filepath.WalkDir(a.WorkDir(), func(_ string, d os.DirEntry, err error) error { // files come and go
				if err == nil && d.Name() == name {
					found++
				}
				return nil
			})
		}
		if found != count {
			return fmt.Errorf("%d have it", found)
		}
		return nil
	})
}
