//go:build linux

package image_test

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/image"
	"github.com/mezzo-cluster/mezzo/test/awkward"
)

func TestCredentialHelpers(t *testing.T) {
	const secret = "s3cret"
	t.Setenv("PATH", awkward.Helpers(t)+":"+os.Getenv("PATH"))
	t.Setenv("HELPER_SECRET", secret)
	private := awkward.Serve(t, build(t, "a"), awkward.Quirks{Password: secret})
	azure, public := awkward.Serve(t, build(t, "a"), awkward.Quirks{IdentityToken: secret}), awkward.Serve(t, build(t, "a"), awkward.Quirks{})
	const right, wrong = `"auths": {"HOST": {"username": "user", "password": "s3cret"}}`, `"auths": {"HOST": {"username": "user", "password": "x"}}`
	for name, c := range map[string]struct {
		registry          *awkward.Registry
		agent, task       string
		helperAsked, says string
	}{
		"credsStore":           {private, `"auths": {"HOST": {}}, "credsStore": "password"`, "", "password", ""},
		"credHelpers":          {private, `"credsStore": "broken", "credHelpers": {"HOST": "password"}, ` + wrong, "", "password", ""},
		"another's helper":     {private, `"credHelpers": {"127.0.0.1:1": "password"}`, "", "", "401"},
		"unlisted":             {private, `"auths": {"127.0.0.1:1": {}}, "credsStore": "password"`, "", "", "add it to credHelpers"},
		"unlisted, but public": {public, `"credsStore": "password"`, "", "", ""},
		"exempt":               {private, `"credsStore": "broken", "credHelpers": {"HOST": ""}, ` + right, "", "", ""},
		"identity token":       {azure, `"auths": {"HOST": {}}, "credsStore": "token"`, "", "token", ""},
		"not found":            {private, `"auths": {"HOST": {}}, "credsStore": "empty"`, "", "empty", "check that the agent's docker_config has credentials"},
		"not found, but auths": {private, `"credsStore": "empty", ` + right, "", "empty", ""},
		"missing, but auths":   {private, `"credsStore": "desktop", ` + right, "", "", ""},
		"broken, but public":   {public, `"auths": {"HOST": {}}, "credsStore": "broken"`, "", "broken", ""},
		"missing":              {private, `"auths": {"HOST": {}}, "credsStore": "absent"`, "", "", "docker-credential-absent in the agent's docker_config isn't in the agent's PATH"},
		"broken":               {private, `"auths": {"HOST": {}}, "credsStore": "broken"`, "", "broken", "docker-credential-broken in the agent's docker_config failed: exit status 1"},
		"garbage":              {private, `"auths": {"HOST": {}}, "credsStore": "garbage"`, "", "garbage", "docker_config printed something other than credentials"},
		"endless":              {private, `"auths": {"HOST": {}}, "credsStore": "endless"`, "", "endless", "docker_config printed something other than credentials"},
		"a task's credsStore":  {private, `"credsStore": "password"`, `{"credsStore": "password"}`, "", "can't use credsStore or credHelpers"},
		"a task's credHelpers": {private, "", `{"credHelpers": {"HOST": "password"}}`, "", "can't use credsStore or credHelpers"},
		"a task's auths":       {private, "", `{"credsStore": "broken", ` + right + "}", "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			home, fill := t.TempDir(), strings.NewReplacer("HOST", c.registry.Host).Replace
			t.Setenv("HOME", home)
			s := open(t, t.TempDir(), func(config *image.Config) { config.Sources.DockerConfig = "{" + fill(c.agent) + "}" })
			var told strings.Builder
			_, err := s.Pull(t.Context(), "c", image.Request{Name: c.registry.Name(), DockerConfig: fill(c.task)}, func(line string) { told.WriteString(line) })
			if c.says != "" {
				mustFail(t, name, err, c.says)
			} else if err != nil {
				t.Error(err)
			}
			if strings.Contains(fmt.Sprint(err, told.String()), secret) {
				t.Errorf("the task sees the secret: %v %s", err, &told)
			}
			asked, _ := os.ReadFile(filepath.Join(home, "asked"))
			if want := c.helperAsked + " " + c.registry.Host + "\n"; string(asked) != want && c.helperAsked+string(asked) != "" {
				t.Errorf("the helpers were asked %q, want %q", asked, c.helperAsked)
			}
		})
	}
	t.Run("hangs", func(t *testing.T) {
		t.Setenv("HOME", t.TempDir())
		_, _, err := pullFrom(t, private, func(s *image.Sources) {
			s.Registry, s.DockerConfig, s.StallTimeout = private.Host, `{"credsStore": "hangs"}`, 500*time.Millisecond
		})
		mustFail(t, "hangs", err, "docker-credential-hangs", "didn't answer within 500ms", "fetcher_stall_timeout")
	})
	t.Run("no HOME", func(t *testing.T) {
		folder := t.TempDir()
		script := "#!/bin/sh\n[ -d \"$HOME\" ] && HOME=" + folder + " exec docker-credential-password get\n"
		if err := os.WriteFile(filepath.Join(folder, "docker-credential-script"), []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
		t.Setenv("PATH", folder+":"+os.Getenv("PATH"))
		t.Setenv("HOME", "") // so that HOME is restored when the test ends
		_ = os.Unsetenv("HOME")
		if _, _, err := pullFrom(t, private, func(s *image.Sources) { s.Registry, s.DockerConfig = private.Host, `{"credsStore": "script"}` }); err != nil {
			t.Error(err)
		}
	})
	t.Run("mirror", func(t *testing.T) {
		t.Setenv("HOME", t.TempDir())
		origin := newHub(t)
		s := open(t, t.TempDir(), func(c *image.Config) {
			c.Sources.Mirrors, c.Sources.DockerConfig = map[string]string{origin.host: private.Host}, `{"credsStore": "password"}`
		})
		mustPull(t, s, origin.host+"/team/app")
	})
}

func TestTeamLoginIsForOneRegistry(t *testing.T) {
	t.Setenv("PATH", awkward.Helpers(t)+":"+os.Getenv("PATH"))
	t.Setenv("HELPER_SECRET", "pass")
	t.Setenv("HOME", t.TempDir())
	private, origin := awkward.Serve(t, build(t, "a"), awkward.Quirks{Password: "pass"}), newHub(t)
	auths := func(host, password string) string {
		return fmt.Sprintf(`"auths": {%q: {"username": "user", "password": %q}}`, host, password)
	}
	login := func(host, password string) string {
		return fmt.Sprintf(`{%s, "mezzoLoginFor": %q}`, auths(host, password), host)
	}
	for _, agent := range []string{auths(private.Host, "pass"), `"credsStore": "password"`} {
		for name, c := range map[string]struct{ image, task, says string }{
			"a mirror":             {origin.host + "/team/app", login(origin.host, "x"), ""},
			"the default registry": {"team/app", login("docker.io", "x"), ""},
			"the login's registry": {private.Name(), login(private.Host, "x"), "check the task's credentials"},
			"a pull secret":        {"team/app", "{" + auths("docker.io", "x") + "}", "check the task's credentials"},
		} {
			s := open(t, t.TempDir(), func(config *image.Config) {
				config.Sources.Registry, config.Sources.DockerConfig = private.Host, "{"+agent+"}"
				config.Sources.Mirrors = map[string]string{origin.host: private.Host}
			})
			if _, err := pullNow(t, s, image.Request{Name: c.image, DockerConfig: c.task}); c.says != "" {
				mustFail(t, name, err, c.says)
			} else if err != nil {
				t.Errorf("%s, with %s: %v", name, agent, err)
			}
		}
	}
	s := open(t, t.TempDir())
	if _, err := pullNow(t, s, image.Request{Name: private.Name(), DockerConfig: login(private.Host, "pass")}); err != nil {
		t.Fatal(err)
	}
	_, err := pullNow(t, s, image.Request{Name: private.Name(), DockerConfig: login("docker.io", "x")})
	mustFail(t, "another team", err, "401")
}

func TestDockercfg(t *testing.T) {
	t.Parallel()
	r := awkward.Serve(t, build(t, "a"), awkward.Quirks{Password: "pass"})
	old := fmt.Sprintf(`{"https://%s/v1/": {"auth": %q, "email": "none"}}`, r.Host, base64.StdEncoding.EncodeToString([]byte("user:pass")))
	if _, _, err := pullFrom(t, r, func(s *image.Sources) { s.DockerConfig = old }); err != nil {
		t.Errorf("the agent's: %v", err)
	}
	if _, err := pullNow(t, open(t, t.TempDir()), image.Request{Name: r.Name(), DockerConfig: old}); err != nil {
		t.Errorf("the task's: %v", err)
	}
}
