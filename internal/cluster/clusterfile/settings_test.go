package clusterfile

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

func agentWith(t *testing.T, own string) *Member {
	t.Helper()
	dir := t.TempDir()
	record := `{"address": "127.0.0.1", "port": 5050, "traits": {"containers": true}}`
	err := errors.Join(
		os.WriteFile(filepath.Join(dir, RecordFile), []byte(record), 0o600),
		os.WriteFile(filepath.Join(dir, "agent.hcl"), []byte("follow_cluster = true\n"+own), 0o600))
	m, wrong := MemberOf(filepath.Join(dir, "agent.hcl"))
	if err != nil || wrong != nil {
		t.Fatal(err, wrong)
	}
	return m
}

func forAll(body string) Revision {
	return Revision{Number: 1, Text: "machines \"all\" {\n" + body + "\n}\n"}
}

func TestCompareFindsTheEffect(t *testing.T) {
	m := agentWith(t, `agent { gc_delay = "7h" }`)
	for _, c := range []struct {
		from, to string
		want     replica.SettingsEffect
	}{
		{"", `master { cluster = "x" }`, replica.NoEffect},
		{"", `agent { gc_delay = "1h" }`, replica.NoEffect},
		{"", `agent { max_output_size = "50MiB" }`, replica.NoEffect},
		{"", `agent { max_output_size = "60MiB" }`, replica.RestartDaemon},
		{"", `agent { private_files = null }`, replica.RestartDaemon},
		{"", "plugin \"isolator\" \"disk\" {\n config { keep_free = \"1GiB\" }\n}", replica.ReloadPlugins},
		{"", `plugin "isolator" "disk" { enabled = false }`, replica.RestartDaemon},
		{"", `plugin "logger" "otlp" {}`, replica.RestartDaemon},
		{`plugin "hook" "a" { version = "1" }`, `plugin "hook" "a" { version = "2" }`, replica.ReloadPlugins},
		{"plugin \"hook\" \"a\" {}\nplugin \"hook\" \"b\" {}", "plugin \"hook\" \"b\" {}\nplugin \"hook\" \"a\" {}", replica.RestartDaemon},
	} {
		if check, err := m.Compare(forAll(c.from), forAll(c.to)); err != nil || check.Effect != c.want {
			t.Errorf("from %q to %q: got %q (%v), want %q", c.from, c.to, check.Effect, err, c.want)
		}
	}
}

func TestCompareShowsOnlyTheClustersFile(t *testing.T) {
	m := agentWith(t, "agent {\n gc_delay = \"7h\"\n attributes = \"rack:own\"\n}")
	body := "agent {\n gc_delay = local.delay\n attributes = { rack = \"r1\", pool = env(\"POOL\") }\n}"
	from, to := forAll(strings.Replace(body, "r1", "r0", 1)), forAll(body)
	from.Text, to.Text = from.Text+`locals { delay = "1h" }`, to.Text+`locals { delay = "2h" }`
	check, err := m.Compare(from, to)
	want := []replica.SettingChange{
		{Path: "agent.attributes.rack", Old: `"r0"`, New: `"r1"`},
		{Path: "agent.gc_delay", Old: `local.delay # local.delay = "1h"`, New: `local.delay # local.delay = "2h"`},
	}
	if err != nil || !slices.Equal(check.Changes, want) {
		t.Errorf("the changes are %v (%v), want %v", check.Changes, err, want)
	}
	if want := []string{"agent.attributes.rack", "agent.gc_delay"}; !slices.Equal(check.Overridden, want) {
		t.Errorf("overridden are %v, want %v", check.Overridden, want)
	}
}

func TestRefusalHasNoSourceLines(t *testing.T) {
	_, err := agentWith(t, `agent { join_token = "hunter2" oops }`).Compare(Revision{}, forAll(""))
	if err == nil || !strings.Contains(err.Error(), "hunter2") {
		t.Fatalf("got %v, want an error with its source line", err)
	}
	if problem := Refusal(err).Problem; strings.Contains(problem, "hunter2") || !strings.Contains(problem, "agent.hcl:2") {
		t.Errorf("the problem is %q, want the position but not the line", problem)
	}
}

func TestCompareListsNewDefaultsWithoutOwnValues(t *testing.T) {
	m, _ := longMachine(t, "0.2.0", `"50MiB"`, `"7MiB"`, `"volume" "local" {}`, `"volume" "ours" { password = "hunter2" }`)
	check, err := m.Compare(Revision{}, forAll(`agent { private_files = false }`))
	for _, want := range []replica.SettingChange{
		{Path: "agent.fetcher_isolation", New: "true"},
		{Path: "agent.private_files", New: "false"},
		{Path: "plugin.isolator.disk", New: "{}"},
	} {
		if err != nil || !slices.Contains(check.Changes, want) {
			t.Errorf("the changes %v (%v) lack %v", check.Changes, err, want)
		}
	}
	for _, c := range check.Changes {
		if c.Old != "" || c.Path == "agent.max_output_size" || strings.HasPrefix(c.Path, "plugin.volume") {
			t.Errorf("%v is listed, although the own file decides it", c)
		}
	}
}

func TestCompareSaysWhyAnAdoptedMasterReloads(t *testing.T) {
	agent, _ := longMachine(t, "0.3.0")
	m, err := MemberOf(filepath.Join(filepath.Dir(agent.OwnFile), "master.hcl"))
	if err != nil {
		t.Fatal(err)
	}
	check, err := m.Compare(Revision{}, forAll(`agent { gc_delay = "1h" }`))
	want := []replica.SettingChange{{Path: "plugin.allocator.drf.config.filter_gpu_resources", New: "false"}}
	if err != nil || check.Effect != replica.ReloadPlugins || !slices.Equal(check.Changes, want) {
		t.Errorf("got %+v (%v), want a reload for %v", check, err, want)
	}
}
