//go:build linux

package training

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const train = "mezzo job run examples/training/train.hcl"

// The subtests take turns on one cluster.
func TestTraining(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	t.Run("tutorial", s.tutorial)
	for name, flags := range map[string]string{
		"python":                          "--set launcher=python",
		"python on the agents' network":   "--set launcher=python --set networks=[]",
		"torchrun on the agents' network": "--set networks=[]",
	} {
		t.Run(name, func(t *testing.T) {
			s.reset(t)
			s.run(t, "master1", train+" --set steps=100 "+flags)
			for _, i := range s.gang(t, s.status(t).Ended) {
				checkLossFell(t, s.log(t, i), s.log(t, i))
			}
		})
	}
}

// tutorial runs the tutorial's commands. The job has so many training steps that it can't finish during the test.
func (s *site) tutorial(t *testing.T) {
	s.reset(t)
	s.follow(t, "Start the training")
	first := s.gang(t, s.status(t).Instances)
	s.checkNobodyGetsIn(t, first[0], first[1])

	s.follow(t, "Kill a worker")
	second, resumed := s.awaitResumed(t, first)
	if saved := last(t, s.log(t, first[0]), `step (\d+): .* saved`); resumed < saved {
		t.Errorf("the workers resumed after step %v, but had saved step %v", resumed, saved)
	}

	s.follow(t, "Let an urgent job go first")
	third, resumed := s.awaitResumed(t, second)
	for _, i := range second {
		if ended := last(t, s.log(t, i), `terminated after step (\d+)`); resumed != ended {
			t.Errorf("the workers resumed after step %v, but %s was preempted after step %v", resumed, i.ID, ended)
		}
	}
	if failures := s.status(t).LastRun().Failures; failures != 1 {
		t.Errorf("the gang has used %d retries; want one for the kill, and none for the preemption", failures)
	}

	// A single step can't bring the loss down, so a low loss after one more step shows that the checkpoint holds the weights.
	s.follow(t, "Clean up")
	s.run(t, "master1", fmt.Sprintf("%s --set steps=%.0f", train, last(t, s.log(t, third[0]), `terminated after step (\d+)`)+1))
	checkLossFell(t, s.log(t, first[0]), s.log(t, s.gang(t, s.status(t).Ended)[0]))
}

// checkNobodyGetsIn checks that a worker's port is open to the team's other worker, but closed to another principal. That
// principal's tasks try to connect from each network on both agents.
func (s *site) checkNobodyGetsIn(t *testing.T, worker, peer *job.Instance) {
	t.Helper()
	try := `timeout 20 bash -c ": </dev/tcp/` + worker.IP + `/29500" && echo open || echo closed`
	if out := s.run(t, "master1", "mezzo exec "+peer.ID+" -- sh -c '"+try+"'"); strings.TrimSpace(out) != "open" {
		t.Errorf("for the other worker, the port is %s", out)
	}
	secret := cluster.Write(t, s.dir, "secret", "the master checks no secrets")
	for _, agent := range machines[1:] {
		run := "mezzo run --principal other --secret-file " + secret + " --user nobody --constraint hostname=" + agent
		for _, flags := range []string{" --network cluster", " --network bridge", ""} {
			if out := s.run(t, "master1", run+flags+" -- '"+try+"'"); strings.TrimSpace(out) != "closed" {
				t.Errorf("for %s%s, the worker's port is %s", run, flags, out)
			}
		}
	}
}

// follow does what a section of the tutorial says. It repeats `mezzo logs` until that prints what the tutorial shows.
func (s *site) follow(t *testing.T, heading string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(cluster.Suite.Root, "docs", "tutorial-training.md"))
	must(t, err)
	_, section, _ := strings.Cut(string(text), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	steps := regexp.MustCompile("(?s)```sh\n(.*?)```\n(?:\n```text\n(.*?)```)?").FindAllStringSubmatch(section, -1)
	if len(steps) == 0 {
		t.Fatalf("the tutorial has no commands below %q", heading)
	}
	for _, step := range steps {
		machine, script, want := "master1", step[1], step[2]
		if strings.HasPrefix(script, "mezzo logs") {
			s.await(t, machine, script, want)
		} else {
			must(t, shows(s.run(t, machine, script), want))
		}
	}
}

var number = regexp.MustCompile(`[0-9.]+`)

// shows returns an error unless the output has the text, apart from its numbers.
func shows(output, text string) error {
	if !strings.Contains(number.ReplaceAllString(output, "0"), number.ReplaceAllString(text, "0")) {
		return fmt.Errorf("the output\n%s\nlacks\n%s", output, text)
	}
	return nil
}

// await reruns a script on a machine until the script's output contains the given text. Numbers don't have to match.
func (s *site) await(t *testing.T, machine, script, text string) {
	t.Helper()
	cluster.Within(t, patience, script, func() error {
		out, err := s.try(t, machine, "sleep 0.3; "+script) // the pause leaves the CPUs to the workers
		return cmp.Or(err, shows(out, text))
	})
}

// reset removes the job and its checkpoint when the test ends. If the test has failed, reset first logs the workers' output.
func (s *site) reset(t *testing.T) {
	t.Helper()
	t.Cleanup(func() {
		if t.Failed() {
			out, err := s.try(t, "master1", `mezzo job status train
				for id in $(mezzo job status train -o json | jq -r '(.ended + .instances)[].id'); do
					echo "$id:"; mezzo logs "$id" | tail -n 5; mezzo logs --stderr "$id" | tail -n 40
				done`)
			t.Log(out, err)
		}
		s.run(t, "master1", "mezzo job stop --purge train; rm -f /srv/training/model.pt")
	})
}

func (s *site) status(t *testing.T) (status *api.Status) {
	t.Helper()
	must(t, json.Unmarshal([]byte(s.run(t, "master1", "mezzo job status train -o json")), &status))
	return status
}

func (s *site) log(t *testing.T, i *job.Instance) string {
	t.Helper()
	return s.run(t, "master1", "mezzo logs "+i.ID)
}

// gang checks that the instances are two workers on different agents, and sorts them by rank.
func (s *site) gang(t *testing.T, workers []*job.Instance) []*job.Instance {
	t.Helper()
	if len(workers) != 2 || workers[0].Host == workers[1].Host {
		t.Fatal("want a worker on each agent")
	}
	slices.SortFunc(workers, func(a, b *job.Instance) int { return a.Index - b.Index })
	for rank, i := range workers {
		s.await(t, "master1", fmt.Sprintf("mezzo logs %s | grep '^rank %d of 2,'", i.ID, rank), "rank")
	}
	return workers
}

// awaitResumed waits until new workers have replaced the old ones and saved a checkpoint. It returns the step after which they resumed.
func (s *site) awaitResumed(t *testing.T, old []*job.Instance) (workers []*job.Instance, step float64) {
	t.Helper()
	s.await(t, "master1", fmt.Sprintf(`mezzo job status train -o json | jq -e '[.instances[].id] - [%q, %q] | length == 2'`, old[0].ID, old[1].ID), "true")
	workers = s.gang(t, s.status(t).Instances)
	for _, i := range workers {
		s.await(t, "master1", "mezzo logs "+i.ID, "saved")
	}
	return workers, last(t, s.log(t, workers[0]), `resuming after step (\d+)`)
}

// checkLossFell compares the loss at step 1, in one log, with the last one in another.
func checkLossFell(t *testing.T, firstLog, lastLog string) {
	t.Helper()
	from, to := last(t, firstLog, `step 1: loss ([\d.]+)`), last(t, lastLog, `loss ([\d.]+)`)
	t.Logf("the loss went from %v to %v", from, to)
	if to > from/10 {
		t.Error("want it to fall to a tenth")
	}
}

// last returns the number in a pattern's last match.
func last(t *testing.T, log, pattern string) float64 {
	t.Helper()
	all := regexp.MustCompile(pattern).FindAllStringSubmatch(log, -1)
	if len(all) == 0 {
		t.Fatalf("the log lacks %q:\n%s", pattern, log)
	}
	n, err := strconv.ParseFloat(all[len(all)-1][1], 64)
	must(t, err)
	return n
}
