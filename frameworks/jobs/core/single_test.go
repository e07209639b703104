package core

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	sharedResults = `volume "/out" { name = "results"; shared = true }`
	readResults   = `volume "/out" { name = "results"; read_only = true }`
	spreadRacks   = `spread = ["rack"]`
)

func batchOn(name, settings, volume string) string {
	return fmt.Sprintf(`job %q { type = "batch"; %s; task { command = "true"; cpus = 2; %s } }`, name, settings, volume)
}

// hostsWith returns the machines that have a volume.
func (w *world) hostsWith(name string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(w.stored)), func(host string) bool { return w.stored[host][name] == nil })
}

func TestOneNameMeansOneVolume(t *testing.T) {
	for name, c := range map[string]struct {
		jobs       string
		dispatches int
		writes     int
	}{
		"larger than a machine": {jobs: batchOn("w", "count = 12", sharedResults), writes: 12},
		"taking turns":          {jobs: batchOn("w", "count = 4", `volume "/out" { name = "results" }`), writes: 4},
		"array":                 {jobs: batchOn("w", "count = 30; max_parallel = 9", sharedResults), writes: 30},
		"gang":                  {jobs: batchOn("w", "count = 3; gang = true", sharedResults), writes: 3},
		"dispatches":            {jobs: batchOn("w", `count = 5; parameter "n" { default = "1" }`, sharedResults), dispatches: 3, writes: 15},
		"service":               {jobs: service("w", 3, "w", sharedResults, spreadRacks), writes: 3},
		"readers first": {
			jobs: service("r", 3, "r", readResults, spreadRacks) + batchOn("w", `count = 2; after = ["r"]`, sharedResults), writes: 2,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, "a", "b", "c")
			w.submit("%s", c.jobs)
			for n := range c.dispatches {
				_, err := w.Dispatch("w", job.Dispatch{ID: fmt.Sprint("d", n)}, "")
				w.must(err)
			}
			w.pass(2)
			w.restart()
			w.pass(90)
			w.submit("%s", batchOn("sum", "", readResults))
			w.pass(10)
			hosts := w.hostsWith("results")
			if len(hosts) != 1 || len(w.stored[hosts[0]]["results"].writes) != c.writes {
				t.Fatalf("%v have the volume; want one machine, with %d writes", hosts, c.writes)
			}
			if sum := w.state.Job("sum"); sum.LastRun().Phase != job.Succeeded {
				t.Errorf("the reader waits: %s", sum.Waiting)
			}
		})
	}
}

func TestGangGoesToItsVolume(t *testing.T) {
	w := guarded(t)
	w.submit("%s", batchOn("first", `constraint "rack" { is = "c" }`, sharedResults))
	w.pass(10)
	w.submit("%s", batchOn("gang", "count = 3; gang = true", sharedResults))
	w.pass(30)
	w.wantVolumes(map[string][]string{"a2/results": {"true", "true", "true", "true"}})
}

func TestConstraintsNeverMakeASecondVolume(t *testing.T) {
	w := guarded(t)
	w.submit("%s", batchOn("w", `constraint "rack" { is = "a" }`, sharedResults))
	w.pass(10)
	w.submit("%s", batchOn("sum", `constraint "rack" { is = "b" }`, readResults))
	w.pass(10)
	w.contains(w.state.Job("sum").Waiting, `needs its local volume "results" on a0`)
	w.wantVolumes(map[string][]string{"a0/results": {"true"}})
}

func TestJobsCanAskForSeparateVolumes(t *testing.T) {
	for name, jobs := range map[string]string{
		"members":         service("w", 3, "w", `volume "/out" { name = "results" }`, ""),
		"one per machine": service("w", 3, "w", sharedResults, `constraint "hostname" { max_per = 1 }`),
		"gang":            batchOn("w", "count = 3; gang = true", `volume "/out" { name = "results" }`),
	} {
		t.Run(name, func(t *testing.T) {
			w := guarded(t)
			w.submit("%s", jobs)
			w.pass(40)
			if hosts, notes := w.hostsWith("results"), w.state.VolumeNotes(w.state.Job("w"), w.time); len(hosts) != 3 || len(notes) > 0 {
				t.Errorf("%v have the volume, with the notes %q; want all machines, and no note", hosts, notes)
			}
		})
	}
}

// Release 0.3.0 spread a batch job's indexes over machines, which then each had a volume.
func TestReaderOfASplitVolumeWaits(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a", "b")
	w.submit("%s", batchOn("w", `count = 2; gang = true; constraint "hostname" { max_per = 1 }`, sharedResults))
	w.pass(20)
	w.submit("%s", batchOn("w", "count = 2", sharedResults)+batchOn("sum", `after = ["w"]`, readResults))
	w.pass(20)
	w.wantVolumes(map[string][]string{"a0/results": {"true", "true"}, "a1/results": {"true", "true"}})
	w.contains(w.state.Job("sum").Waiting, `a0 and a1 each have their own volume "results"`)
	w.contains(w.state.VolumeNotes(w.state.Job("w"), w.time), "a0 and a1 each have their own volume results")

	w.done(w.Abandon("w", "a1"))
	w.pass(20)
	w.wantVolumes(map[string][]string{"a0/results": {"true", "true"}, "a1/results.retired": {"true", "true"}})
	if sum := w.state.Job("sum"); sum.LastRun().Phase != job.Succeeded {
		t.Errorf("the reader still waits: %s", sum.Waiting)
	}
}

func TestAutoscaledServiceStillSpreads(t *testing.T) {
	const autoscale = `autoscale { min = 1; max = 3; cpu = 50 };`
	for name, jobs := range map[string]string{
		"one per machine": service("w", 1, "w", readResults, autoscale+`constraint "hostname" { max_per = 1 }`),
		"static port":     service("w", 1, "w", readResults+`; no_port_check = true; port "http" { static = 80 }`, autoscale),
	} {
		t.Run(name, func(t *testing.T) {
			w := guarded(t)
			w.submit("%s", jobs)
			w.pass(20)
			w.done(w.Submit(job.Submission{Scale: map[string]int{"w": 3}}))
			w.pass(20)
			wantSame(w, w.serving("w")["w"], 3)
			wantSame(w, len(w.state.VolumeNotes(w.state.Job("w"), w.time)), 0)
		})
	}
}
