package job

import (
	"strings"
	"time"
)

// IsWorkspace reports whether the job is its person's workspace, which the scheduler stops when it's idle.
func (s *Spec) IsWorkspace() bool { return s.Name == WorkspaceName(s.Person) }

// ShortDuration formats a duration without trailing zero units: "4h" instead of "4h0m0s".
func ShortDuration(d time.Duration) Duration {
	return Duration(strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String()))
}
