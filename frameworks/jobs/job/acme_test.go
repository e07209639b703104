package job

import (
	"strings"
	"testing"
)

func TestACMESettings(t *testing.T) {
	t.Parallel()
	normalize := func(a ACME) (*ACME, error) {
		s := Spec{Name: "door", Task: Task{Command: "haproxy", FrontDoor: &FrontDoor{ACME: &a}}}
		err := s.Normalize()
		return s.Task.FrontDoor.ACME, err
	}
	if got, err := normalize(ACME{}); got != nil || err != nil {
		t.Errorf("an empty block gives %v and %v, want ACME off", got, err)
	}
	if got, err := normalize(ACME{Email: "ops@example.com"}); err != nil || got.Directory != letsEncrypt {
		t.Errorf("an address gives %v and %v", got, err)
	}
	for want, a := range map[string]ACME{
		"acme.email":         {Email: "ops"},
		"acme.directory":     {Directory: "http://ca.test/dir"},
		"needs a directory":  {CA: "ca.pem"},
		"not the name of a ": {Directory: "https://ca.test/dir", CA: "ca.pem"},
	} {
		if _, err := normalize(a); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
