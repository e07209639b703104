package opa

import (
	"archive/tar"
	"bytes"
	"os/exec"
	"path"
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// releasedPolicies returns a folder with the policies of 0.3.0, a team, and a site's own rules.
func releasedPolicies(t *testing.T, rules string) string {
	t.Helper()
	archive, err := exec.CommandContext(t.Context(), "git", "-C", "../../..", "archive", "420ba1780", "configs/policies").Output()
	if err != nil {
		t.Fatal(err)
	}
	dir, files := t.TempDir(), tar.NewReader(bytes.NewReader(archive))
	for header, err := files.Next(); err == nil; header, err = files.Next() {
		var content bytes.Buffer
		if _, err := content.ReadFrom(files); err != nil {
			t.Fatal(err)
		}
		if path.Ext(header.Name) == ".rego" {
			write(t, dir, path.Base(header.Name), content.String())
		}
	}
	write(t, dir, "data.json", `{"admins": ["root"],
		"teams": {"shop": {"members": ["alice"], "viewers": ["vera"], "deployers": {"ci": ["db"]}}}}`)
	write(t, dir, "site.rego", "package mezzo.authz\n"+rules)
	return dir
}

// allowedOf returns which of the people of releasedPolicies may do something. It asks about enough objects to use a shortcut.
func allowedOf(t *testing.T, a *Authorizer, action authorizer.Action, kind authorizer.Kind, fields map[string]any) (people []string) {
	t.Helper()
	objects := slices.Repeat([]authorizer.Object{{Kind: kind, Fields: fields}}, several)
	for _, name := range []string{"root", "alice", "vera", "ci", "shop"} {
		who := authorizer.Subject{Principal: name, Authenticated: true}
		answer, err := a.Authorize(t.Context(), authorizer.Request{Subject: who, Action: action, Objects: objects})
		if err != nil {
			t.Fatal(err)
		}
		if answer.Decisions[0].Allowed {
			people = append(people, name)
		}
	}
	return people
}

func TestExports(t *testing.T) {
	t.Parallel()
	const export, stop = `input.action == "export_volume"`, `input.action == "stop_job"`
	both, root, withCI := []string{"root", "alice"}, []string{"root"}, []string{"root", "alice", "ci"}
	for rules, want := range map[string]struct{ export, stop []string }{
		// Policies that don't name the action decide as they did when an export was a stop_job.
		``:                              {both, both},
		`deny contains "no" if ` + stop: {},
		`deny contains "no" if { input.object.operation == "export_volume"; not admin }`:     {root, root},
		`deny contains sprintf("no %s", [input.action]) if not input.action in {"stop_job"}`: {both, both},
		`deny contains "no" if endswith(input.action, "_volume")`:                            {both, both},
		`allow if input.action != "stop_job"`:                                                {both, both},
		`allow if { ` + stop + `; input.subject.principal == "ci" }`:                         {withCI, withCI},

		`deny contains "no" if { ` + export + `; not admin }`:            {root, both},
		`allow if { ` + export + `; input.subject.principal == "vera" }`: {[]string{"root", "alice", "vera"}, both},
	} {
		a, db := start(t, releasedPolicies(t, rules)), map[string]any{"team": "shop", "name": "db", "operation": "export_volume"}
		exporters := allowedOf(t, a, authorizer.ExportVolume, authorizer.JobKind, db)
		stoppers := allowedOf(t, a, authorizer.StopJob, authorizer.JobKind, db)
		if !slices.Equal(exporters, want.export) || !slices.Equal(stoppers, want.stop) {
			t.Errorf("with %q, %v may export and %v may stop, want %v", rules, exporters, stoppers, want)
		}
	}
}

func TestReleasedPoliciesIgnoreLaterFields(t *testing.T) {
	t.Parallel()
	a := start(t, releasedPolicies(t, ""))
	job := map[string]any{
		"team": "shop", "name": "db", "operation": "run", "one_off": true, "one_off_of": "web", "shares_with": []any{"web"},
		"upload": "image", "image_senders": map[string]any{"images.mezzo/shop/db": ""}, "workspace_idle": 0.0,
	}
	if got := allowedOf(t, a, authorizer.RunJob, authorizer.JobKind, job); !slices.Equal(got, []string{"root", "alice", "ci"}) {
		t.Errorf("%v may run the job", got)
	}
	session := map[string]any{
		"framework": map[string]any{"principal": "shop"}, "owner": "shop", "user_scope": "container", "template_update": true,
	}
	got := allowedOf(t, a, authorizer.LaunchNestedContainerSession, authorizer.ContainerKind, session)
	if !slices.Equal(got, []string{"root", "alice", "shop"}) {
		t.Errorf("%v may enter the task", got)
	}
}
