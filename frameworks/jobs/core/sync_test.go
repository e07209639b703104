package core

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/syncproto"
)

func TestUploadsAreOrdered(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "a")
	deploy := func(digit string) job.Version {
		w.submit(`job "web" {
			task {
				image = "app"
				upload "src" {
					path   = "/code"
					sync   = true
					digest = "sha256:%s"
				}
				volume "/code" { name = "code" }
			}
		}`, strings.Repeat(digit, 64))
		return *w.Job("web").Current()
	}
	first := deploy("1")
	w.pass(30)
	second := deploy("2")
	if first.Sync != (syncproto.Order{Deployed: first.Time.UnixNano()}) || second.Sync.Deployed <= first.Sync.Deployed {
		t.Errorf("got the orders %+v and %+v", first.Sync, second.Sync)
	}
	w.done(w.Rollback("web", job.Rollback{Version: first.Number}))
	back := w.Job("web").Current()
	if back.Sync.Deployed <= second.Sync.Deployed || back.Sync.Restores != first.Sync.Deployed {
		t.Errorf("after %+v and %+v, the rollback has the order %+v", first.Sync, second.Sync, back.Sync)
	}
	if back.Revision == first.Revision {
		t.Error("the rollback keeps the first version's instances, so no launch brings the old files back")
	}
}
