package config

import "testing"

// An image's name follows the prefix, so without a slash, a task could send the credentials to its own host.
func TestAppcCredentialsNeedAWholeHost(t *testing.T) {
	t.Parallel()
	for prefix, valid := range map[string]bool{
		"https://": true, "https://example.com/@team/": true, "https://me:secret@example.com/": true,
		"https://me:secret@": false, "https://me:secret@example.com": false, "https://me:se/cret@example.com/": false,
	} {
		if err := (&Images{AppcPrefix: prefix}).checkAppcPrefix(); (err == nil) != valid {
			t.Errorf("%s: %v", prefix, err)
		}
	}
}

// In an image's name, a host without a dot or a port is an account on Docker Hub, which could be anybody's.
func TestRegistriesCantLookLikeAccounts(t *testing.T) {
	t.Parallel()
	for host, valid := range map[string]bool{"harbor": false, "harbor:443": true, "harbor.example.com": true, "localhost": true} {
		if err := checkHosts(host); (err == nil) != valid {
			t.Errorf("%s: %v", host, err)
		}
	}
}
