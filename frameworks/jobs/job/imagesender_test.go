package job

import (
	"fmt"
	"testing"
)

func TestOnlyUnusedImagesLoseTheirSenders(t *testing.T) {
	t.Parallel()
	digest := func(n int) string { return fmt.Sprintf("sha256:%064d", n) }
	web := &Job{Name: "web"}
	for n, image := range []string{"images.mezzo/shop/web@" + digest(0), "a", "b", "c"} {
		web.Versions = append(web.Versions, &Version{Number: n + 1, Revision: n + 1, Spec: Spec{Name: "web", Task: Task{Image: image}}})
	}
	state := NewState().Apply(Change{Jobs: []*Job{web}, Notes: map[string]string{tagNote + "web:v1": digest(1)}})
	var all ImageSenders
	send := func(n int, principal string) {
		all = SendersIn(map[string]string{SendersNote: all.NoteWith(ImageSender{digest(n), principal}, state)})
	}
	for n := range spareSenders + 10 {
		send(n, "ci")
	}
	send(100, "alice")
	for n, want := range map[int]string{0: "ci", 1: "ci", 2: "", 100: "alice", spareSenders + 9: "ci"} {
		if got := all.Of(digest(n)); got != want {
			t.Errorf("image %d has the sender %q, want %q", n, got, want)
		}
	}
}
