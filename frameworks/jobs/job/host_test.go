package job

import "testing"

// An instance must not record a host name that its job chose. Otherwise, the name would work like an alias that no policy has checked.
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
