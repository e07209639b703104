package scheduler

import "testing"

func TestSeccomp(t *testing.T) {
	t.Parallel()
	for _, task := range []string{`"command": "x"`, `"image": "x"`, `"image": "x", "args": ["a"]`} {
		if got := launchOf(t, `"task": {"seccomp": "unconfined", `+task+`}`, false, "").GetContainer().GetLinuxInfo().GetSeccomp(); !got.GetUnconfined() {
			t.Errorf("%s: got %v", task, got)
		}
		got := launchOf(t, `"task": {"seccomp": "perf.json", `+task+`}`, false, "").GetContainer().GetLinuxInfo().GetSeccomp()
		if got.GetUnconfined() || got.GetProfileName() != "perf.json" {
			t.Errorf("%s: got %v", task, got)
		}
	}
}
