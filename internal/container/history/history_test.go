package history

import (
	"slices"
	"testing"
)

func TestOnlyAHomeInTheSandboxLosesItsHistory(t *testing.T) {
	t.Parallel()
	for home, want := range map[string]bool{
		"/box": true, "/box/": true, "/box/home": true, ".": true, "/tmp/../box": true, "/home/alice": false, "/boxes": false, "/": false,
	} {
		if got := slices.Contains(Disable([]string{"HOME=" + home, "MESOS_SANDBOX=/box"}), "HISTFILE="); got != want {
			t.Errorf("HOME=%s: the history is off: %v, want %v", home, got, want)
		}
	}
}

func TestAChosenHistoryStays(t *testing.T) {
	t.Parallel()
	got := Disable([]string{"HOME=/box", "MESOS_SANDBOX=/box", "HISTFILE=/data/typed"})
	if slices.Contains(got, "HISTFILE=") || !slices.Contains(got, "HISTFILE=/data/typed") || !slices.Contains(got, "NODE_REPL_HISTORY=") {
		t.Errorf("got %q, want the task's HISTFILE, and the other histories off", got)
	}
}

func TestIsFile(t *testing.T) {
	t.Parallel()
	for _, name := range []string{
		".bash_history", "/box/.ash_history/.", "/box/.bash_history-00042.tmp", "home/.python_history", ".Rhistory", ".viminfo", ".lesshst",
		".local/share/fish/fish_history", ".ipython/profile_default/history.sqlite", ".mongodb/mongosh/mongosh_repl_history",
	} {
		if !IsFile(name) {
			t.Errorf("%s isn't taken for a history", name)
		}
	}
	for _, name := range []string{"", "stdout", ".env", "history.csv", "history.sqlite", "order_history", "/a/.local/state/box/history"} {
		if IsFile(name) {
			t.Errorf("%s is taken for a history", name)
		}
	}
}
