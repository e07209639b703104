package command

import (
	"os"
	"path/filepath"
	"testing"
)

func TestQuoteProxyCommand(t *testing.T) {
	for _, c := range []struct{ system, path, want string }{
		{"darwin", `/Users/o'neil/100% $mine/mezzo`, `'/Users/o'\''neil/100%% $mine/mezzo' 'workspace'`},
		{"windows", `C:\Program Files\Mezzo\mezzo.exe`, `"C:\Program Files\Mezzo\mezzo.exe" "workspace"`},
	} {
		if got := quoteProxyCommand(c.system, []string{c.path, "workspace"}); got != c.want {
			t.Errorf("on %s, got %s, want %s", c.system, got, c.want)
		}
	}
}

func TestSSHEntriesKeepTheRestOfTheConfig(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home)
	if err := installSSHEntry("first", "old"); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(home, ".ssh", "config"), []byte("Host mine\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{"first", "second"} {
		if err := installSSHEntry(host, "new "+host); err != nil {
			t.Fatal(err)
		}
	}
	want := map[string]string{"config": "Include mezzo/*\n\nHost mine\n", "mezzo/first": "new first", "mezzo/second": "new second"}
	for file, text := range want {
		if got, err := os.ReadFile(filepath.Join(home, ".ssh", file)); string(got) != text {
			t.Errorf("%s has %q, want %q: %v", file, got, text, err)
		}
	}
}
