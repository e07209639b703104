//go:build linux

package jobs

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// previewProject writes a project whose service has a secret from a file, and the external secret "password" with more settings.
func previewProject(t *testing.T, name, settings string) string {
	dir := t.TempDir()
	cluster.Write(t, dir, "key", name)
	return cluster.Write(t, dir, "compose.yaml", fmt.Sprintf(`name: %s
services:
  web: {image: 127.0.0.1:1/web, scale: 0, secrets: [key, password]}
secrets:
  key: {file: key}
  password: {external: true, %s}
`, name, settings))
}

func TestPreviewsBelongToTheirProjects(t *testing.T) {
	t.Parallel()
	s := startSharedSite(t)
	s.join("")
	says(t, s.apply("team \"shop\" {\n members = [\"alice\"]\n deployers = { ci = [\"pr-*\"] }\n}", "--yes"), 0)
	setSecret := func(name string) {
		t.Helper()
		s.Script(t, t.TempDir(), "echo alice-secret >login; echo x | mezzo --principal alice --secret-file login job secret set "+name)
	}
	wantSecrets := func(want ...string) {
		t.Helper()
		var got []string
		must(t, json.Unmarshal([]byte(s.as("alice", "job", "secret", "list", "-o", "json").Stdout), &got))
		if !slices.Equal(got, want) {
			t.Fatalf("the team has the secrets %q, want %q", got, want)
		}
	}
	wantGroup := func(project, want string) {
		t.Helper()
		if r := s.as("ci", "job", "preview-name", project, "pr-1"); strings.TrimSpace(r.Stdout) != want {
			t.Fatalf("got %s, want %q", r, want)
		}
	}
	shop, blog := previewProject(t, "shop", ""), previewProject(t, "blog", "x-mezzo: {preview_name: preview_password}")
	setSecret("password")
	setSecret("preview_password")
	says(t, s.as("alice", "job", "run", shop), 0)

	says(t, s.as("ci", "job", "run", shop, "-p", "pr-1"), 1, "give it its own with `mezzo job secret set pr-1_shop_password`")
	edited := previewProject(t, "shop", "x-mezzo: {preview_name: password}")
	says(t, s.as("ci", "job", "run", edited, "-p", "pr-1"), 1, `can't give a preview the secret "password"`)
	guessing := cluster.Write(t, t.TempDir(), "compose.yaml",
		"services: {web: {image: app, x-mezzo: {route: {host: shop.example.com, port: 80, password_secret: password}}}}")
	says(t, s.as("ci", "job", "run", guessing, "-p", "pr-3", "--preview"), 1, `can't give a preview the secret "password"`)
	says(t, s.as("alice", "job", "run", edited, "-p", "pr-2"), 0)
	says(t, s.as("ci", "job", "run", edited, "-p", "pr-2"), 0)
	says(t, s.as("ci", "job", "run", edited, "-p", "pr-1"), 1, `can't give a preview the secret "password"`)
	says(t, s.as("alice", "job", "stop", "--purge", "pr-2/"), 0, "deleting the secrets pr-2_key")
	setSecret("pr-1_shop_password")
	says(t, s.as("ci", "job", "run", shop, "-p", "pr-1"), 0)
	says(t, s.as("ci", "job", "restart", "pr-1/web"), 0)
	wantGroup("blog", "")

	says(t, s.as("ci", "job", "run", blog, "-p", "pr-1", "--preview"), 0, "pr-1-blog/web")
	wantGroup("shop", "pr-1")
	wantGroup("blog", "pr-1-blog")
	wantSecrets("password", "pr-1-blog_key", "pr-1_key", "pr-1_shop_password", "preview_password", "shop_key")
	says(t, s.as("ci", "job", "stop", "--purge", "--volumes", "pr-1/"), 0, "removed")
	wantSecrets("password", "pr-1-blog_key", "preview_password", "shop_key")

	says(t, s.as("ci", "job", "run", blog, "-p", "pr-1"), 0, "pr-1-blog/web")
	wantGroup("shop", "")
	says(t, s.as("ci", "job", "stop", "--purge", "--volumes", "pr-1-blog/"), 0, "removed")
	wantSecrets("password", "preview_password", "shop_key")
}

func TestPreviewWithoutAProjectGoesToItsOwn(t *testing.T) {
	t.Parallel()
	s := startSharedSite(t)
	s.join("")
	says(t, s.apply("team \"shop\" {\n members = [\"alice\"]\n}", "--yes"), 0)
	stored := cluster.Write(t, t.TempDir(), "old.hcl", `job "pr-1/web" {
		preview = true
		count   = 0
		task { command = "true" }
	}`)
	run := func(project, service, want string) {
		t.Helper()
		file := cluster.Write(t, t.TempDir(), "compose.yaml", fmt.Sprintf(`name: %s
services:
  %s: {image: 127.0.0.1:1/web, scale: 0}
  report: {image: 127.0.0.1:1/web, x-mezzo: {cron: {schedule: "@every 1s"}}}
`, project, service))
		says(t, s.as("alice", "job", "run", file, "-p", "pr-1"), 0, "mezzo job status "+want+"/")
		says(t, s.as("alice", "job", "status", want+"/"), 0, "its schedule is off")
	}
	says(t, s.as("alice", "job", "run", stored), 0)
	run("wiki", "pages", "pr-1-wiki")
	run("shop", "web", "pr-1")
	run("blog", "web", "pr-1-blog")
}

func TestPreviewKeepsSecretsThatThePoliciesProtect(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	s.expect("alice", "POST /v1/jobs", `{"secrets": {"app_key": "eA==", "app_kept": "eA=="}}`, http.StatusOK, "")
	says(t, s.as("ci", "job", "run", cluster.Write(t, t.TempDir(), "app.hcl", `job "app/web" {
		preview = true
		count   = 0
		task {
			command = "true"
			secret "app_key" { env = "KEY" }
			secret "app_kept" { env = "KEPT" }
		}
	}`)), 0)
	s.addRules(`deny contains "it's needed" if { input.action == "change_secret"; input.object.name == "app_kept" }`)
	s.await("alice", "POST /v1/jobs", `{"secrets": {"app_kept": "eA=="}}`, http.StatusForbidden)
	says(t, s.as("ci", "job", "stop", "--purge", "app/"), 0, "don't let you delete the secrets app_kept", "removed")
	s.expect("alice", "GET /v1/secrets", "", http.StatusOK, `["app_kept"]`)
}
