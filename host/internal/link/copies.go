package link

import "github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"

// maxCopies is how many bytes of descriptions frameworkCopies remembers.
const maxCopies = 1 << 20

// frameworkCopies lets the launches of a framework share its description. Each arrives with its own copy, which can be a hundred
// times as large as the task, and thousands can be waiting for the state machine or the authorizer. The zero value is ready.
type frameworkCopies struct {
	recent map[string][]byte
	bytes  int
}

// share replaces the description in a launch by an equal one that an earlier launch had.
func (c *frameworkCopies) share(msg *linkv1.ToAgent) {
	run := msg.FirstLaunch()
	if run == nil {
		return
	}
	if same, ok := c.recent[string(run.FrameworkInfo)]; ok {
		run.FrameworkInfo = same
		return
	}
	if c.bytes += len(run.FrameworkInfo); c.recent == nil || c.bytes > maxCopies {
		c.recent, c.bytes = map[string][]byte{}, len(run.FrameworkInfo)
	}
	c.recent[string(run.FrameworkInfo)] = run.FrameworkInfo
}
