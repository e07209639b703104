//go:build linux

package jobs

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A job's token names its team and job, whatever the job's own labels say.
func TestIdentityBlock(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	must(t, os.Chmod(filepath.Dir(dir), 0o711)) // the task must be able to reach its sandbox
	credentials := cluster.Write(t, dir, "credentials", `{"credentials": [{"principal": "operator", "secret": "other"}, {"principal": "web", "secret": "secret"}]}`)
	c := newCluster(t, cluster.Site{
		AgentAuthorizer: true, Operator: cluster.Login{Principal: "operator", Secret: "other"},
		Master: fmt.Sprintf("identity_teams = { web = \"web\" }\nauthentication \"basic\" { credentials_file = %q }", credentials),
	})
	c.Start()
	login := leader.Login{Principal: "web", SecretFile: cluster.Write(t, dir, "web", "secret")}
	scheduler := c.NewJobs(fmt.Sprintf("team \"web\" {\nrole = \"eng/web\"\nprincipal = \"web\"\nsecret_file = %q\nmembers = [\"web\"]\n}", login.SecretFile))
	scheduler.Start()
	scheduler.AwaitLog("msg=subscribed")
	s := templateSite{newUser(t, login, scheduler), c, scheduler}

	says(t, s.run("shop/api", `update { healthy_for = "0s" };  task {;  command = "exec sleep 10000";  labels = { "mezzo.team" = "bank", "mezzo.job" = "vault" }
		identity {;  audience = "vault";  env = "TOKEN_FILE";  };  }`), 0)
	id := s.serving("shop/api", 1).Instances[0].ID
	token := says(t, s.exec(id, "sh", "-c", `cmp identity/vault.jwt "$TOKEN_FILE" && cd / && cat "$TOKEN_FILE"`), 0, ".")
	payload, err := base64.RawURLEncoding.DecodeString(strings.Split(token, ".")[1])
	must(t, err)
	type claims struct{ Aud, Team, Job, Task string }
	var got claims
	must(t, json.Unmarshal(payload, &got))
	if want := (claims{"vault", "web", "shop/api", id}); got != want {
		t.Errorf("the token has %+v, want %+v", got, want)
	}
}
