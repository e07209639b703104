package opa

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// readOnly is a fake of the host's document store. It refuses all writes.
type readOnly struct{}

func (readOnly) Write(context.Context, ...document.Change) (uint64, error) {
	return 0, document.ErrNotAllowed
}

// startShared starts an authorizer and delivers the given shared documents to it, as a host would.
func startShared(t *testing.T, c Config, first ...document.Document) *Authorizer {
	t.Helper()
	c.Package = "mezzo.authz"
	a, err := New(t.Context(), sdk.Host{Logger: slog.New(slog.DiscardHandler), Instance: "opa", DataDir: t.TempDir(), Documents: readOnly{}}, c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close() })
	deliver(t, a, document.Update{Complete: true, Put: first})
	return a
}

func deliver(t *testing.T, a *Authorizer, u document.Update) {
	t.Helper()
	if err := a.UpdateDocuments(t.Context(), u); err != nil {
		t.Fatal(err)
	}
}

func put(t *testing.T, a *Authorizer, d document.Document) {
	t.Helper()
	deliver(t, a, document.Update{Put: []document.Document{d}})
}

func pushOf(t *testing.T, folder string) document.Document {
	t.Helper()
	set, err := policyset.Read(os.DirFS(folder))
	if err != nil {
		t.Fatal(err)
	}
	data, err := set.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return document.Document{Key: document.Key{Owner: "opa", Name: policyset.Document}, Version: 1, Data: data}
}

func teamsOf(text string) document.Document {
	return document.Document{Key: document.Teams(), Version: 1, Data: []byte(text)}
}

func mayRun(t *testing.T, a *Authorizer, principal, user string) bool {
	t.Helper()
	task := map[string]any{"user": user, "framework": map[string]any{"principal": principal}}
	return ask(t, a, authorizer.Subject{Principal: principal, Authenticated: true}, authorizer.RunTask, task).Decisions[0].Allowed
}

// revisions returns the channel that gets an authorizer's revisions.
func revisions(t *testing.T, a *Authorizer) <-chan authorizer.Revision {
	t.Helper()
	all := make(chan authorizer.Revision, 16)
	go a.Revisions(t.Context(), authorizer.RevisionsRequest{}, func(r authorizer.Revision) error {
		all <- r
		return nil
	})
	return all
}

func TestSharedAuthorizerWaitsForItsPolicies(t *testing.T) {
	t.Parallel()
	a := startShared(t, Config{Shared: true})
	_, err := a.Authorize(t.Context(), authorizer.Request{Action: authorizer.RunTask})
	if sdk.CodeOf(err) != sdk.Unavailable || !strings.Contains(err.Error(), "mezzo policy push") {
		t.Fatalf("without policies: got %v, want it unavailable, with advice", err)
	}
	seen := revisions(t, a)
	if r := <-seen; r.ID != authorizer.NoPolicy || r.Problem == "" || !r.SharedPolicies || !r.SharedTeams {
		t.Errorf("without policies: got %+v", r)
	}
	put(t, a, pushOf(t, shipped))
	if r := <-seen; r.ID != start(t, shipped).current.Load().revision || r.Problem != "" {
		t.Errorf("got %+v, want the folder's revision", r)
	}
	if !mayRun(t, a, "web", "web") || mayRun(t, a, "web", "root") {
		t.Error("the pushed policies don't decide")
	}
}

func TestPushedFolderKeepsItsRevisionAndNestedData(t *testing.T) {
	t.Parallel()
	dir := policyDir(t, "allow if input.subject.principal in data.site.people")
	if err := os.Mkdir(filepath.Join(dir, "site"), 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, dir, "site/a.yaml", "people: [ann]\r\n")
	write(t, dir, "site.json", "{}") // as a string, this name sorts before site/, but a directory walk visits it after site/
	write(t, dir, "p_test.rego", "not even Rego")
	a := startShared(t, Config{Shared: true}, pushOf(t, dir))
	if got, want := a.current.Load().revision, start(t, dir).current.Load().revision; got != want || !mayRun(t, a, "ann", "x") {
		t.Errorf("got revision %s, want %s and that ann may run tasks", got, want)
	}
}

func TestFolderServesUntilThePush(t *testing.T) {
	t.Parallel()
	folder := policyDir(t, `allow if input.subject.principal == "old"`)
	pushed, broken := pushOf(t, policyDir(t, `allow if input.subject.principal == "new"`)), pushOf(t, policyDir(t, "allow if {"))
	a := startShared(t, Config{Shared: true, Policies: folder})
	if put(t, a, broken); !mayRun(t, a, "old", "x") || !strings.Contains(a.problem, "p.rego:2") {
		t.Errorf("a broken push must leave the folder in force, and be reported: %q", a.problem)
	}
	put(t, a, pushed)
	if a.reload(t.Context()); mayRun(t, a, "old", "x") || !mayRun(t, a, "new", "x") || a.problem != "" {
		t.Errorf("the push doesn't replace the folder: %q", a.problem)
	}
	if deliver(t, a, document.Update{Complete: true}); !mayRun(t, a, "old", "x") {
		t.Error("the folder doesn't return when a restore removes the document")
	}
	if a = startShared(t, Config{Shared: true, Policies: folder + "-deleted"}, pushed); !mayRun(t, a, "new", "x") || a.problem != "" {
		t.Errorf("a deleted folder matters after the push: %q", a.problem)
	}
	if a = startShared(t, Config{Shared: true, Policies: folder}, broken); a.current.Load() != nil {
		t.Error("a restart falls back to a folder that a push has replaced")
	}
}

func TestSharedTeamsLieOverTheData(t *testing.T) {
	t.Parallel()
	a := startShared(t, Config{Shared: true, Policies: shipped})
	seen := revisions(t, a)
	first := <-seen
	put(t, a, teamsOf(`{"admins":["ann"],"teams":{"web":{"users":["www"],"user":"www","role":"web"},"db":{"users":["db"]}}}`))
	if r := <-seen; r.ID != first.ID || r.Problem != "" {
		t.Errorf("after a change of teams: got %+v, want revision %s again", r, first.ID)
	}
	for who, want := range map[[2]string]bool{
		{"ann", "root"}: true, {"operator", "root"}: true, {"db", "db"}: true, {"web", "www"}: true, {"web", "web"}: false,
	} {
		if got := mayRun(t, a, who[0], who[1]); got != want {
			t.Errorf("%s may run as %s: got %v", who[0], who[1], got)
		}
	}
	if w := a.current.Load().warnings(); len(w) > 0 {
		t.Errorf("the scheduler's keys cause warnings: %q", w)
	}
	if put(t, a, teamsOf(`{`)); !mayRun(t, a, "ann", "root") || !strings.Contains(a.problem, "shared teams") {
		t.Errorf("invalid teams must leave the previous ones in force, and be reported: %q", a.problem)
	}
	if put(t, a, teamsOf(`{}`)); mayRun(t, a, "ann", "root") || !mayRun(t, a, "web", "web") {
		t.Error("removed teams leave traces in the policies' own data")
	}
}

func TestTeamsChangeWhileAPushIsRejected(t *testing.T) {
	t.Parallel()
	a := startShared(t, Config{Shared: true}, pushOf(t, shipped), teamsOf(`{"admins":["ann"]}`))
	put(t, a, pushOf(t, policyDir(t, "allow if {")))
	if put(t, a, teamsOf(`{"admins":["bob"]}`)); mayRun(t, a, "ann", "root") || !mayRun(t, a, "bob", "root") || a.problem == "" {
		t.Errorf("the previous policies don't get the new teams, or the problem is gone: %q", a.problem)
	}
}

func TestDocumentsNeedTheSetting(t *testing.T) {
	t.Parallel()
	a := startShared(t, Config{Policies: shipped}, pushOf(t, policyDir(t, "allow := true")), teamsOf(`{"admins":["ann"]}`))
	if r := <-revisions(t, a); mayRun(t, a, "ann", "root") || r.SharedPolicies || r.SharedTeams {
		t.Errorf("documents apply without shared = true: %+v", r)
	}
	if _, err := New(t.Context(), sdk.Host{}, Config{Shared: true}); err == nil || !strings.Contains(err.Error(), "upgrade the daemon") {
		t.Errorf("on a host without documents: got %v", err)
	}
}

func TestShadowPoliciesGetTheTeams(t *testing.T) {
	t.Parallel()
	var s shadowEvaluator
	job := shadowJob{Request: authorizer.Request{
		Subject: authorizer.Subject{Principal: "ann", Authenticated: true}, Action: authorizer.RunTask, Objects: []authorizer.Object{{Kind: authorizer.TaskKind}},
	}, Decisions: []authorizer.Decision{{Allowed: true}}}
	for _, c := range []struct{ teams, change string }{{"", authorizer.NewlyDenied}, {`{"admins":["ann"]}`, ""}} {
		s.run(t.Context(), shadowJob{Path: shipped, Package: "mezzo.authz", Teams: teams(c.teams)})
		if got := s.run(t.Context(), job).Differences; len(got) != 1 || got[0].Change != c.change {
			t.Errorf("with the teams %q: got %+v, want the change %q", c.teams, got, c.change)
		}
	}
}

func TestBundleGetsTeamsButNoPushes(t *testing.T) {
	t.Parallel()
	key, c := bundleKey(t)
	dir := t.TempDir()
	write(t, dir, "bundle.tar.gz", string(*packed(t, key, "signed")))
	c.Path = filepath.Join(dir, "bundle.tar.gz")
	a := startShared(t, Config{Shared: true, Bundle: c}, pushOf(t, policyDir(t, "allow := true")), teamsOf(`{"admins":["ann"]}`))
	if a.reload(t.Context()); allows(t, a, "anybody") || !allows(t, a, "signed") {
		t.Error("a push replaces the signed bundle")
	}
	if r := <-revisions(t, a); r.SharedPolicies || !r.SharedTeams || len(a.current.Load().teams) == 0 {
		t.Errorf("got %+v, want only the teams shared", r)
	}
}
