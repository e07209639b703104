package job_test

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestInvalidProtection(t *testing.T) {
	t.Parallel()
	for want, r := range map[string]job.Route{
		"allow is empty":           {Host: "a.test", Allow: []string{}},
		`not ""`:                   {Host: "a.test", Allow: []string{""}},
		`not "2001:db8::/32"`:      {Host: "a.test", Allow: []string{"2001:db8::/32"}},
		`not "192.0.2.1 }"`:        {Host: "a.test", Allow: []string{"192.0.2.1 }"}},
		"up to 32 entries":         {Host: "a.test", Allow: strings.Fields(strings.Repeat("192.0.2.1 ", 33))},
		"can't ask for a password": {TCPPort: 5432, PasswordSecret: "door"},
	} {
		r.Port = "80"
		s := job.Spec{Name: "web", Routes: []job.Route{r}, Task: job.Task{Image: "web"}}
		if err := s.Normalize(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
