package master

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
)

// The next leader continues a framework's failover timeout. Whatever its clock says, it waits as long as for agents, and no longer
// than the whole timeout.
func TestFailoverDeadlineSurvives(t *testing.T) {
	t.Parallel()
	for skew, left := range map[time.Duration]time.Duration{0: 30 * time.Minute, time.Hour: 10 * time.Minute, -time.Hour: time.Hour} {
		r := newRig(t)
		info := of("web", "")
		info.FailoverTimeout = proto.Float64(3600)
		stream, id := r.subscribe(info)
		r.step(StreamClosed{Framework: id, Stream: stream})
		r.advance(30 * time.Minute)
		r.now.Wall = r.now.Wall.Add(skew)
		r.elect()
		r.say(r.connect("i"), registering(agentInfo("", "h1"), nil, of("web", id)))
		if r.advance(left - time.Second); r.m.State().Framework(id) == nil {
			t.Errorf("skew %s: the framework was removed early", skew)
		}
		if r.advance(2 * time.Second); len(r.reg.Frameworks) != 0 {
			t.Errorf("skew %s: the framework is still there after %s", skew, left)
		}
	}
}

func TestTeardownIsCommittedFirst(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, id := r.subscribe(of("web", ""))
	r.held = true
	if r.step(Teardown{Framework: id, Reply: 7}); r.replies[7].ID != 0 {
		t.Error("the answer came before the commit")
	}
	if r.settle(); r.replies[7].ID == 0 {
		t.Error("there is no answer")
	}
}
