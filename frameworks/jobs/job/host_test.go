package job

import "testing"

// If a job's chosen host name were recorded, the job could use it to bypass the policies for aliases.
func TestOnlyGeneratedHostnamesAreNoted(t *testing.T) {
	t.Parallel()
	for chosen, want := range map[string]string{"": "container-id", "ldap": ""} {
		var i Instance
		i.NoteHostname(&Task{Hostname: chosen, Networks: []string{"cluster"}}, "container-id")
		if i.Hostname != want {
			t.Errorf("with the hostname %q, got %q, want %q", chosen, i.Hostname, want)
		}
	}
}
