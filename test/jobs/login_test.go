//go:build linux

package jobs

import (
	"fmt"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/awkward"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Either the team's registry login or a pull secret gives access to a private image. Neither changes the command that a task runs.
func TestRegistryLogin(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	u := newUser(t, leader.Login{}, c.StartJobs())
	r := awkward.Serve(t, shellImage(t, v1.Config{Cmd: []string{"cat", "/etc/group"}}), awkward.Quirks{Password: "pass"})
	send := func(input string, args ...string) {
		t.Helper()
		cmd := c.Cmd(t, append(args, u.flags...)...)
		cmd.Stdin = strings.NewReader(input)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
	}
	refused := func(name string) {
		t.Helper()
		says(t, u.run(name, fmt.Sprintf(`type = "batch";  task {;  image = %q;  }`, r.Name())), 1, "or is private")
	}
	runAll := func(prefix, credentials string) {
		t.Helper()
		for n, test := range []struct{ task, want string }{
			{`args = ["sh", "-c", "echo $0 $PWD", "own"];  working_dir = "/etc"`, "own /etc"},
			{`args = ["sh", "-c", "echo own"]`, "own"},
			{`entrypoint = ["sh", "-c"];  args = ["echo own $PWD"]`, "own /"},
		} {
			task := fmt.Sprintf("image = %q;  %s;  %s", r.Name(), test.task, credentials)
			if got := u.output(c, fmt.Sprint(prefix, n), task); got != test.want {
				t.Errorf("%s: got %q, want %q", task, got, test.want)
			}
		}
	}

	refused("before")
	send("pass\n", "image", "login", r.Host, "--username", "user")
	runAll("login", "")
	says(t, u.mezzo("job", "secret", "delete", "registry:"+r.Host), 0)
	refused("after")
	send(fmt.Sprintf(`{"auths": {%q: {"username": "user", "password": "pass"}}}`, r.Host), "job", "secret", "set", "key")
	runAll("secret", `secret "key" { pull = true }`)
}
