package follower

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

func confirmed(r clusterfile.Revision) clusterfile.Assignment {
	return clusterfile.Assignment{Revision: r}
}

func onTrial(r clusterfile.Revision, id string) clusterfile.Assignment {
	return clusterfile.Assignment{Revision: r, Machines: []string{machine}, Trial: &clusterfile.Trial{ID: id, Timeout: time.Minute}}
}

func TestDecisions(t *testing.T) {
	t.Parallel()
	one, two, three := clusterfile.Revision{Number: 1}, clusterfile.Revision{Number: 2}, clusterfile.Revision{Number: 3}
	kept := clusterfile.State{Kept: one}
	trying := clusterfile.State{Kept: one, Trying: new(attemptOf(onTrial(two, "a")))}
	failedTrial := failed(trying, *trying.Trying, "no")
	failedOnce := failed(kept, attemptOf(confirmed(two)), "no")
	failedTwice := failed(failedOnce, attemptOf(confirmed(two)), "no")
	for _, c := range []struct {
		name         string
		state        clusterfile.State
		assigned     clusterfile.Assignment
		sinceFailure time.Duration
		want         decision
		lacks        bool
	}{
		{"up to date", kept, confirmed(one), 0, stay, false},
		{"behind", kept, confirmed(two), 0, try, true},
		{"same number with another text", kept, confirmed(clusterfile.Revision{Number: 1, Text: "#"}), 0, try, true},
		{"trial", kept, onTrial(two, "a"), 0, try, false},
		{"trial of the kept revision", kept, onTrial(one, "a"), 0, try, false},
		{"trial while behind", clusterfile.State{}, onTrial(two, "a"), 0, try, true},
		{"in the trial", trying, onTrial(two, "a"), 0, stay, false},
		{"another trial of the revision", trying, onTrial(two, "b"), 0, try, false},
		{"a trial of another revision", trying, onTrial(three, "b"), 0, try, true},
		{"confirmed", trying, confirmed(two), 0, keep, false},
		{"taken back", trying, confirmed(one), 0, settle, true},
		{"failed trial", failedTrial, onTrial(two, "a"), time.Hour, stay, false},
		{"new trial after a failure", failedTrial, onTrial(two, "b"), 0, try, false},
		{"confirmed after a failed trial", failedTrial, confirmed(two), 0, try, true},
		{"taken back after a failure", failedTrial, confirmed(one), 0, settle, false},
		{"before the first retry", failedOnce, confirmed(two), 9 * time.Second, stay, true},
		{"first retry", failedOnce, confirmed(two), 10 * time.Second, try, true},
		{"before the second retry", failedTwice, confirmed(two), 19 * time.Second, stay, true},
		{"newer revision after failures", failedTwice, confirmed(three), 0, try, true},
	} {
		if got := decide(c.state, c.assigned, c.sinceFailure); got != c.want {
			t.Errorf("%s: the decision is %s, want %s", c.name, got, c.want)
		}
		if got := lack(c.state, c.assigned, one); (got != "") != c.lacks {
			t.Errorf("%s: the agent's lack is %q", c.name, got)
		}
	}
	if got := retryPause(1000); got != lastPause {
		t.Errorf("the pause after many failures is %s", got)
	}
}

func TestLongestReportFits(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("<", 100_000) // JSON escapes it
	paths := slices.Repeat([]string{"agent.attributes.name"}, 10_000)
	changes := slices.Repeat([]replica.SettingChange{{Path: "a", Old: long, New: "1"}}, 10_000)
	for _, check := range []replica.SettingsCheck{{Problem: long}, {Changes: changes, Overridden: paths}} {
		r := reportOf(&clusterfile.Member{Host: long[:255]}, failed(clusterfile.State{}, clusterfile.Attempt{}, long))
		r.Check, r.Overridden = shortCheck(check), shortPaths(paths)
		if text, _ := json.Marshal(r); len(text) > replica.MaxSettingsReport {
			t.Errorf("the report has %d bytes", len(text))
		}
	}
}
