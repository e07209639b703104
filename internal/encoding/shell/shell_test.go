package shell

import (
	"os/exec"
	"strings"
	"testing"
)

// A job that contains a quoted command restarts if the quoting changes.
func TestQuotingIsStable(t *testing.T) {
	t.Parallel()
	if got, want := Quote("echo", "", "it's"), `'echo' '' 'it'\''s'`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got := Word("/etc/mezzo/a.hcl"); got != "/etc/mezzo/a.hcl" {
		t.Errorf("a plain word became %s", got)
	}
}

func TestShellReadsWordsBack(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("sh"); err != nil {
		t.Fatal(err)
	}
	words := []string{"", "plain", "a b", "it's", `"$HOME"`, "`id`", "a\nb", "a\n", "~", "*", "#", `\`, "caf\xe9"}
	line := "printf %s. " + Quote(words...)
	for _, word := range words {
		line += " " + Word(word)
	}
	got, err := exec.CommandContext(t.Context(), "sh", "-c", line).Output()
	if want := strings.Repeat(strings.Join(words, ".")+".", 2); err != nil || string(got) != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
