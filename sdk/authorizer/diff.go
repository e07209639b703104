package authorizer

import "context"

// Replayer replays logged decisions against other policies, for `mezzo policy diff`. An Authorizer that implements
// PolicyTools can also implement Replayer. Paths and errors work as they do in PolicyTools.
type Replayer interface {
	// Replay evaluates the log entries again. An unreadable entry is reported as a Difference, not as an error.
	Replay(ctx context.Context, r ReplayRequest) (ReplayReport, error)
}

// Shadower evaluates shadow policies alongside the active policies. An Authorizer can implement it. The web UI shows its report.
type Shadower interface {
	// Shadow reports where the shadow policies have disagreed with the active policies so far.
	Shadow(ctx context.Context, r ShadowRequest) (ShadowReport, error)
}

// The values of Difference.Change.
const (
	NewlyDenied  = "denied"
	NewlyAllowed = "allowed"
	// Uncertain means that the decision may change, because it depends on information that isn't available.
	Uncertain = "uncertain"
	// Broken means that the entry can't be read.
	Broken = "broken"
)
