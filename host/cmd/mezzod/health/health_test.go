package health

import "testing"

func TestTopicLeavesOutWhatChanges(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"services are down: web of team shop (0 of 1 ready); `mezzo job status` says why": "services are down",
		"on a:5051, b and 3 more: the agent is disconnected; check its machine":           "the agent",
		`on a: volume "local" is backing off: exit status 3`:                              `volume "local"`,
		"team shop's volume shop_db on a: it's 97% full; delete files":                    "team shop's volume shop_db on a",
		"master 10.0.0.1:5050: no leader is elected":                                      "master 10.0.0.1:5050",
		"on a: the agent doesn't answer; its machine may be frozen":                       "the agent doesn't answer",
		"agents refuse new tasks":                                                         "agents refuse new tasks",
	} {
		if got := topic.ReplaceAllString(text, "$1"); got != want {
			t.Errorf("the topic of %q is %q, want %q", text, got, want)
		}
	}
}
