package core

import (
	"fmt"
	"strings"
	"testing"
)

func mounting(names ...string) (blocks string) {
	for _, name := range names {
		blocks += fmt.Sprintf(`volume "/%s" { name = %[1]q; shared = true };`, name)
	}
	return blocks
}

// Jobs a and b share no volume, but must still be placed on the same agent. That's because a third job starts later and
// needs both of their volumes. The agent must also be in the rack that the third job requires.
func TestJobsWithSharedVolumesStayTogether(t *testing.T) {
	for rack, host := range map[string]string{"a": "a0", "b": "a1", "c": "a2"} {
		t.Run(rack, func(t *testing.T) {
			w := guarded(t)
			w.submit("%s", service("a", 1, "a", mounting("one"), "")+service("b", 1, "b", mounting("two"), "")+
				service("both", 1, "both", mounting("one", "two"), fmt.Sprintf(`after = ["a", "b"]; constraint "rack" { is = %q }`, rack)))
			w.pass(40)
			w.equal(w.running(), fmt.Sprintf("[0:a@%s 0:b@%[1]s 0:both@%[1]s]", host))
		})
	}
}

func TestVolumesOfOneJobEndUpTogether(t *testing.T) {
	w := guarded(t)
	w.submit("%s", service("a", 1, "a", mounting("one"), "")+service("b", 1, "b", mounting("two"), "")+
		service("both", 1, "both", mounting("one", "two"), `after = ["a", "b"]`))
	w.pass(40)
	w.equal(w.running(), "[0:a@a0 0:b@a0 0:both@a0]")
}

// The first job would fit on the agent that is offered first, but the second one wouldn't fit beside it.
func TestFirstJobLeavesRoomForTheOthers(t *testing.T) {
	w := guarded(t)
	w.submit("%s", service("x", 5, "other", "", `constraint "rack" { is = "a" }`)+service("y", 5, "other", "", `constraint "rack" { is = "b" }`))
	w.pass(20)
	w.submit("%s", service("first", 1, "first", mounting("one"), `affinity "rack" { is = "a" }`)+
		service("second", 4, "second", mounting("one"), `after = ["first"]; constraint "hostname" { same = true }`))
	w.pass(40)
	w.equal([]any{w.state.Instances("first")[0].Host, w.serving("second")}, "[a2 map[second:4]]")
}

func (w *world) problems(text string) (problems []string) {
	plans, err := w.Planner()(w.state, w.parse(text), func() error { return nil })
	w.must(err)
	for _, p := range plans {
		if p.Problem != "" {
			problems = append(problems, p.Job+": "+p.Problem)
		}
	}
	return problems
}

func TestPlanKeepsJobsWithSharedVolumesTogether(t *testing.T) {
	w := guarded(t)
	const together = `constraint "hostname" { same = true }`
	sharing := func(volume string, first, second int) string {
		return service(volume+"-a", first, "a", mounting(volume), together) + service(volume+"-b", second, "b", mounting(volume), together)
	}
	w.equal(w.problems(sharing("one", 3, 3)+sharing("two", 1, 5)), "[]")
	got := w.problems(sharing("one", 5, 5))
	if len(got) != 1 || !strings.Contains(got[0], `it shares the volume "one" with one-a, so they must fit on one machine`) {
		t.Errorf("got %q", got)
	}
	w.equal(len(w.state.Homes), "0")
}

// The first job prefers an agent where the second wouldn't fit beside it.
func TestPlanLeavesRoomForTheOthers(t *testing.T) {
	w := guarded(t)
	w.submit("%s", service("x", 5, "other", "", `constraint "rack" { is = "a" }`))
	w.pass(20)
	w.equal(w.problems(service("first", 1, "first", mounting("one"), `affinity "rack" { is = "a" }`)+
		service("second", 4, "second", mounting("one"), `constraint "hostname" { same = true }`)), "[]")
}
