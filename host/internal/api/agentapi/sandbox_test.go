package agentapi

import "testing"

func TestOnlyATasksOutputCountsAsOutput(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"stdout": "stdout", "stderr": "stderr", "stdout.12": "stdout",
		".": "", "password": "", "stdout.key": "", "stdout/key": "", "stdout.1/key": "", "data/stdout": "", "tasks/other/stdout": "",
	} {
		if got := outputIn(file); got != want {
			t.Errorf("%s is the output %q, want %q", file, got, want)
		}
	}
}
