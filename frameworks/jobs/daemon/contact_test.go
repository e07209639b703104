package daemon

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
)

// A scheduler gives up leadership only after it has been cut off from the masters for a while.
// It offers to lead only after it has been in contact for just as long.
func TestContactChangesSlowly(t *testing.T) {
	t.Parallel()
	var c contact
	start, down := time.Now(), errors.New("no route")
	for _, step := range []struct {
		second    time.Duration
		err       error
		fit, lost bool
	}{
		{second: 0}, {second: 9}, {second: 10, fit: true},
		{second: 12, err: down}, {second: 21, err: down}, {second: 22, err: down, lost: true},
		{second: 24}, {second: 26, err: down}, {second: 28}, {second: 37}, {second: 38, fit: true},
	} {
		now := start.Add(step.second * time.Second)
		c.note(step.err, now)
		about := c.describe(group.About{}, now)
		if about.ReachesMasters != step.fit || c.isLost(now) != step.lost || strings.Contains(about.CannotRun, "no route") != (step.err != nil) {
			t.Errorf("at second %d, lost is %t, and the scheduler says %+v", step.second, c.isLost(now), about)
		}
	}
}
