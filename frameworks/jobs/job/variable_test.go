package job

import (
	"strings"
	"testing"
)

func TestNamesOfVariables(t *testing.T) {
	t.Parallel()
	for name, valid := range map[string]bool{"DB_PASSWORD": true, "spring.profile-1": true, "MEZZO_DNS=x": false, "=": false, "A\x00B": false} {
		secret := Task{Command: "true", Secrets: []Secret{{Name: "s", Env: name}}}
		for where, task := range map[string]Task{
			"env":    {Command: "true", Env: map[string]string{name: ""}},
			"alias":  {Command: "true", EnvAliases: map[string]string{name: "HOST"}},
			"secret": secret,
			"pod":    {CPUs: 1, Mem: 1024, Disk: 10, Containers: []Container{{Name: "a", Task: secret}}},
		} {
			err := (&Spec{Name: "web", Task: task}).Normalize()
			if valid != (err == nil) || !valid && !strings.Contains(err.Error(), "name of a variable") {
				t.Errorf("%q in %s: got %v", name, where, err)
			}
		}
	}
}
