package authorizer

import "context"

// Replayer compares logged decisions with those of other policies, for `mezzo policy diff`. An Authorizer that has PolicyTools can
// implement it. Paths and errors are as for those.
type Replayer interface {
	// Replay decides the entries again. An entry that can't be read is a Difference, not an error.
	Replay(ctx context.Context, r ReplayRequest) (ReplayReport, error)
}

// Shadower runs shadow policies beside those in force. An Authorizer can implement it. The web UI shows its report.
type Shadower interface {
	// Shadow returns the differences so far.
	Shadow(ctx context.Context, r ShadowRequest) (ShadowReport, error)
}

// The values of Difference.Change.
const (
	NewlyDenied  = "denied"
	NewlyAllowed = "allowed"
	// Uncertain means that the decision may change, but something that it depends on isn't known.
	Uncertain = "uncertain"
	// Broken means that the entry can't be read.
	Broken = "broken"
)
