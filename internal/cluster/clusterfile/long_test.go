package clusterfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// longMachine returns the agent of a machine as a release's init has left it, after replacements in the agent's file.
func longMachine(t *testing.T, release string, oldnew ...string) (*Member, []byte) {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(filepath.Join("testdata", "init-"+release))); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "agent.hcl")
	text := readText(t, path)
	for i := 0; i < len(oldnew); i += 2 {
		if !strings.Contains(text, oldnew[i]) {
			t.Fatalf("the file lacks %q", oldnew[i])
		}
		text = strings.Replace(text, oldnew[i], oldnew[i+1], 1)
	}
	writeText(t, path, text)
	m, err := MemberOf(path)
	if err != nil {
		t.Fatal(err)
	}
	return m, []byte(text)
}

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func writeText(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestShortFormKeepsOnlyEdits(t *testing.T) {
	t.Parallel()
	const volume02 = `plugin "volume" "local" {}`
	for name, c := range map[string]struct {
		release      string
		edits        []string
		has, hasNone []string
	}{
		"unedited": {"0.3.0", nil, []string{"follow_cluster = true", `resources = "cpus:4"`, "endpoint =", `authentication "master"`},
			[]string{"max_output_size", "private_files", "cgroups", "disk", "opa", "ports:", "null", "enabled", "blocked_ranges"}},
		"unedited before the protections": {"0.2.0", nil, []string{"endpoint ="}, []string{"max_output_size", "cgroups", "null", "enabled"}},
		"changed value": {"0.3.0", []string{`keep_free = "4GiB"`, "# Our disks are large.\nkeep_free = \"9GiB\""},
			[]string{`plugin "isolator" "disk"`, `# Our disks are large. keep_free = "9GiB" } }`}, []string{"method"}},
		"changed ports": {"0.3.0", []string{"ports:[1024-", "ports:[2000-"}, []string{"cpus:4;ports:[2000-"}, nil},
		"deleted ports": {"0.3.0", []string{";ports:[1024-5049,5058-32767]", ""}, []string{`"cpus:4;ports:[31000-32000]"`}, nil},
		"deleted line":  {"0.3.0", []string{"private_files ", "# private_files "}, []string{"private_files = null"}, []string{"seccomp_without"}},
		"replaced plugin": {"0.3.0", []string{`"volume" "local"`, `"volume" "ours"`},
			[]string{`plugin "volume" "local" { enabled = false }`, `"ours" { config {`}, nil},
		"deleted plugin of 0.2.0": {"0.2.0", []string{volume02, ""}, []string{`"local" { enabled = false }`}, []string{"disk"}},
		"protection added by hand": {"0.2.0", []string{"enrolled = true", "enrolled = true\nprivate_files = true"},
			[]string{"private_files = true"}, []string{"null", "enabled"}},
		"block on one line": {"0.3.0", []string{`plugin "isolator" "disk"`,
			"plugin \"isolator\" \"disk\" { timeout = \"1m\" }\nplugin \"isolator\" \"x\"",
			`plugin "isolator" "cgroups"`, "plugin \"isolator\" \"cgroups\" {}\nplugin \"isolator\" \"y\""},
			[]string{`timeout = "1m" config { exempt_partial_groups = null`, `"cgroups" { config { limit_swap = null } }`}, nil},
	} {
		m, long := longMachine(t, c.release, c.edits...)
		short, err := m.WithoutUnedited(long)
		if _, problems := hclfile.Parse(name, short); err != nil || problems.HasErrors() {
			t.Errorf("%s: %v, %v in\n%s", name, err, problems, short)
		}
		words := strings.Join(strings.Fields(string(short)), " ")
		for _, want := range c.has {
			if !strings.Contains(words, want) {
				t.Errorf("%s: want %s in\n%s", name, want, short)
			}
		}
		for _, unwanted := range c.hasNone {
			if strings.Contains(words, unwanted) {
				t.Errorf("%s: want no %s in\n%s", name, unwanted, short)
			}
		}
	}
}

func TestShortenedMachineKeepsItsDefaults(t *testing.T) {
	t.Parallel()
	m, long := longMachine(t, "0.2.0")
	dir := filepath.Dir(m.OwnFile)
	before, err := m.Defaults()
	for _, want := range []string{`"isolator" "disk"`, `user = "dynamic"`, "private_files",
		"[5050, 5051, 5052, 5053, 5054, 5055, 5056, 5057]"} {
		if !strings.Contains(string(before), want) {
			t.Fatalf("want %s in the defaults, but got %v and\n%s", want, err, before)
		}
	}
	for _, daemon := range []string{"agent", "jobs"} {
		writeText(t, filepath.Join(dir, daemon, filepath.Base(m.StateFile())), `{"kept": {"number": 1}}`)
	}
	for range 2 {
		if err := m.ShortenFiles(); err != nil {
			t.Fatal(err)
		}
	}
	for name, want := range map[string]bool{"agent.hcl": false, "jobs.hcl": false, "master.hcl": true} {
		if text := readText(t, filepath.Join(dir, name)); isLong([]byte(text)) != want {
			t.Errorf("%s: want long = %t, but got\n%s", name, want, text)
		}
	}
	if kept := readText(t, m.OwnFile+LongSuffix); kept != string(long) {
		t.Errorf("the copy has\n%s", kept)
	}
	if after, err := m.Defaults(); string(after) != string(before) {
		t.Errorf("the defaults have changed to %v and\n%s", err, after)
	}
	writeText(t, filepath.Join(dir, RecordFile), `{"port": 5050}`)
	if _, err := m.Defaults(); err == nil || !strings.Contains(err.Error(), "traits") {
		t.Errorf("with an earlier machine.json, got %v", err)
	}
}
