package launcher

import (
	"testing"
	"time"
)

func TestWritesCountAfterTheClockIsSet(t *testing.T) {
	t.Parallel()
	const second, hour = int64(time.Second), int64(time.Hour)
	f := taskFolder{began: 100, setUp: second / 10, created: instant{Wall: 1000 * hour, Uptime: 2 * second}}
	for _, step := range []int64{0, hour, -hour} {
		files, folders := f.cutoffs(instant{Wall: f.created.Wall + 60*second + step, Uptime: 62 * second})
		before, after := f.created.Wall+second, f.created.Wall+59*second+step
		if max(files, folders) >= min(before, after) {
			t.Errorf("after a step of %v, the cutoffs %d and %d miss a write at %d or %d", time.Duration(step), files, folders, before, after)
		}
		if step >= 0 && folders < f.created.Wall+f.setUp {
			t.Errorf("after a step of %v, the runtime's mount points count as changes", time.Duration(step))
		}
	}
}
