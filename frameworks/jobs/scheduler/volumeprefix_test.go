package scheduler

import (
	"testing"

	teams "github.com/mezzo-cluster/mezzo/internal/cluster/team"
)

func TestFullNameOfVolume(t *testing.T) {
	t.Parallel()
	team := &Team{Principal: "web", Shared: func() teams.Team { return teams.Team{Volumes: []string{"ebs/x-", "local/new_", "local/old_"}} }}
	prefix, _, err := team.volumePrefix(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	used := map[string]bool{"old_logs": true, "web_db": true, "new_both": true, "old_both": true}
	for name, want := range map[string]string{"data": "new_data", "new_data": "new_data", "logs": "old_logs", "db": "web_db", "both": "new_both"} {
		if got := team.fullName(name, prefix, used); got != want {
			t.Errorf("the volume %s is named %s, want %s", name, got, want)
		}
	}
}
