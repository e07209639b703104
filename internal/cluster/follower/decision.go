package follower

import (
	"fmt"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
)

const (
	// confirmedTimeout is how long a daemon gets to start with a revision that is already confirmed, and to reach the masters.
	confirmedTimeout = 2 * time.Minute
	// The pause before a daemon retries a confirmed revision doubles from firstPause to lastPause.
	firstPause = 10 * time.Second
	lastPause  = 15 * time.Minute
)

// decision is what a daemon does about its machine's assignment.
type decision string

const (
	stay decision = "stay"
	try  decision = "try"
	// keep ends an attempt whose revision is confirmed.
	keep decision = "keep"
	// settle returns to the kept revision, and forgets any failure.
	settle decision = "settle"
)

// decide needs an assignment that is fresh from the masters. The daemon must have started with the state's running revision.
func decide(s clusterfile.State, want clusterfile.Assignment, sinceFailure time.Duration) decision {
	attempt := attemptOf(want)
	confirmed := want.Trial == nil
	running := s.Trying != nil && s.Trying.Revision == want.Revision
	switch {
	case confirmed && running:
		return keep
	case confirmed && s == clusterfile.State{Kept: want.Revision}:
		return stay
	case confirmed && s.Kept == want.Revision:
		return settle
	case running && s.Trying.Trial.ID == attempt.Trial.ID:
		return stay
	case hasFailed(s, attempt) && (!confirmed || sinceFailure < retryPause(s.Failures)):
		return stay
	}
	return try
}

func attemptOf(a clusterfile.Assignment) clusterfile.Attempt {
	if a.Trial == nil {
		return clusterfile.Attempt{Revision: a.Revision, Trial: clusterfile.Trial{Timeout: confirmedTimeout}}
	}
	return clusterfile.Attempt{Revision: a.Revision, Trial: *a.Trial}
}

func hasFailed(s clusterfile.State, a clusterfile.Attempt) bool {
	return s.Failure != nil && s.Failure.Revision == a.Revision.Number && s.Failure.Trial == a.Trial.ID
}

func retryPause(failures int) time.Duration {
	const enoughDoublings = 8
	return min(firstPause/2<<min(failures, enoughDoublings), lastPause)
}

// failed returns the state of a daemon that has given up an attempt.
func failed(s clusterfile.State, a clusterfile.Attempt, reason string) clusterfile.State {
	next := clusterfile.State{
		Kept: s.Kept, Failures: 1,
		Failure: &replica.SettingsFailure{Revision: a.Revision.Number, Trial: a.Trial.ID, Reason: display.Ends(reason, maxReason)},
	}
	if hasFailed(s, a) {
		next.Failures += s.Failures
	}
	return next
}

// lack says why an agent must get no new tasks, or returns "". An agent without the revision of a trial may run the cluster's current
// one. Otherwise, an abandoned rollout would keep its machines idle.
func lack(s clusterfile.State, want clusterfile.Assignment, current clusterfile.Revision) string {
	if s.Running() == want.Revision || want.Trial != nil && s.Running() == current {
		return ""
	}
	text := fmt.Sprintf("it lacks revision %d of the cluster's file", want.Revision.Number)
	if hasFailed(s, attemptOf(want)) {
		text += "; `mezzo status` tells administrators why" // tenants can read this text
	}
	return text
}
