package config

import "testing"

// A task could kill a plugin that runs as the same user. So in the installed configurations, each plugin gets its own
// user, unless it needs root.
func TestInstalledPluginsShareNoUserWithTasks(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"master.hcl", "agent.hcl"} {
		s, err := Load("../../../configs/" + file)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range s.Plugins {
			want := "dynamic"
			if p.Kind == "isolator" || p.Kind == "volume" {
				want = ""
			}
			if p.User != want {
				t.Errorf("%s: %s %q has the user %q, want %q", file, p.Kind, p.Name, p.User, want)
			}
		}
	}
}
