//go:build linux

package nemesis

import (
	"encoding/json"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// planted is a deliberate bug that the fault-injection test must find. With the edits applied to the code, running the
// faults in rounds must violate the rule in the breaks field.
type planted struct {
	name   string
	edits  []edit
	rounds []round
	breaks rule
}

// edit replaces a string that must appear exactly once in a file. program is the folder of the program that includes the file.
type edit struct{ program, file, old, wrong string }

const jobScheduler = "frameworks/jobs/cmd/mezzo-jobs"

func plantedBugs() []planted {
	allOff := round{{fault: blackout, target: anyMachine}}
	return []planted{{
		name: "the scheduler doesn't sync its log",
		edits: []edit{
			{jobScheduler, "frameworks/jobs/store/folder.go", `raftboltdb.Options{Path:`, `raftboltdb.Options{NoSync: true, Path:`},
		},
		rounds: []round{allOff, allOff},
		breaks: changesLast,
	}, {
		name: "nobody checks a volume's ID",
		edits: []edit{
			{jobScheduler, "frameworks/jobs/core/volume/inventory.go", `s.presence = replaced`, `s.presence = found`},
			{"plugins/volume-local", "plugins/volume-local/local/local.go", `find(path, r.ID)`, `find(path, "")`},
		},
		rounds: []round{{{fault: wrongVolume, target: volumeMachine, hold: time.Minute}}},
		breaks: rowsLast,
	}, {
		name: "an array takes a lost index for done",
		edits: []edit{
			{jobScheduler, "frameworks/jobs/core/batch/array.go", `case i.Phase == job.Succeeded:`, `case i.Phase != job.Failed:`},
		},
		rounds: []round{allOff, allOff, allOff},
		breaks: runsCount,
	}, {
		name: "the firewall admits every team",
		edits: []edit{
			{
				"plugins/isolator-cluster", "plugins/isolator-cluster/filter/rules.go",
				`in(peerSet, destination.network(l.blockBits), packetMark), `, ``,
			},
		},
		rounds: []round{{{fault: killAgent, target: anyMachine, hold: 10 * time.Second}}},
		breaks: teamsApart,
	}, {
		name: "a dead machine's instances stay in the routes",
		edits: []edit{
			{jobScheduler, "frameworks/jobs/scheduler/prober.go", `case b.err == nil:`, `case b.err == nil || b.condition == job.Reachable:`},
			// Turn off the front door's health checks and retries, because either would hide the bug.
			{jobScheduler, "frameworks/jobs/frontdoor/backend.go", `"default-server check"`, `"default-server no-check\nretries 0"`},
		},
		rounds: []round{{{fault: powerLoss, target: webMachine, hold: time.Minute}}},
		breaks: clientsServed,
	}, {
		name: "archives and digests leave out setuid and setgid",
		edits: []edit{
			{"plugins/volume-local", "internal/encoding/archive/walk.go", `s.Mode & 0o7777`, `s.Mode & 0o777`},
		},
		breaks: copiesExact,
	}, {
		name: "a release doesn't wait for its services",
		edits: []edit{
			{
				jobScheduler, "frameworks/jobs/core/release/review.go",
				`!p.phases[job.Pending] && !p.phases[job.Running] &&`, `!p.phases[job.Pending] &&`,
			},
		},
		rounds: []round{{{fault: killAgent, target: anyMachine, hold: time.Minute}}},
		breaks: releasesWhole,
	}}
}

// TestPlantedBugsApply checks that every planted bug still matches the code.
func TestPlantedBugsApply(t *testing.T) {
	for _, bug := range plantedBugs() {
		for _, e := range bug.edits {
			e.apply(t)
		}
	}
}

func TestPlantedBugs(t *testing.T) {
	for _, bug := range plantedBugs() {
		t.Run(bug.name, func(t *testing.T) {
			g := newReportedGame(t, "planted", bug.build(t))
			switch g.wanted = bug.breaks; g.wanted {
			case copiesExact:
				g.addCopies()
			case releasesWhole:
				g.addReleases()
			}
			g.play(inOrder(bug.rounds))
			if len(g.broken[bug.breaks]) == 0 {
				t.Errorf("the bug hasn't broken the rule that %s", bug.breaks)
			}
		})
	}
}

func inOrder(rounds []round) func() round {
	return func() (next round) {
		if len(rounds) > 0 {
			next, rounds = rounds[0], rounds[1:]
		}
		return next
	}
}

// apply returns the file's text with the bug.
func (e edit) apply(t *testing.T) string {
	t.Helper()
	right := string(content(t, filepath.Join(cluster.Suite.Root, e.file)))
	if n := strings.Count(right, e.old); n != 1 {
		t.Fatalf("%s has the text %q %d times, not once", e.file, e.old, n)
	}
	return strings.Replace(right, e.old, e.wrong, 1)
}

// build returns a folder with all programs, some of which have the bug.
func (b planted) build(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	bin := filepath.Join(dir, "bin")
	shell(t, "cp -a %q %q", cluster.Suite.Bin+"/.", bin)
	replaced := map[string]string{} // a program can have several edits
	for _, e := range b.edits {
		replaced[filepath.Join(cluster.Suite.Root, e.file)] = cluster.Write(t, dir, path.Base(e.file), e.apply(t))
		overlay, err := json.Marshal(map[string]any{"Replace": replaced})
		must(t, err)
		shell(t, "CGO_ENABLED=0 go -C %q build -trimpath -tags grpcnotrace -ldflags '-s -w' -overlay %q -o %q ./%s",
			cluster.Suite.Root, cluster.Write(t, dir, "overlay.json", string(overlay)), filepath.Join(bin, path.Base(e.program)), e.program)
	}
	return bin
}
