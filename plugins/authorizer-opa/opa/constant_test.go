package opa

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// A filter's Constants must list the users that the subject may run tasks as, no matter how the policy refers to them.
// Users that only other subjects may run as are left out.
func TestConstantsNameUsers(t *testing.T) {
	t.Parallel()
	const noPredicate = `regex.match("^task-", input.object.id)`
	for _, rule := range []string{
		`input.object.user in data.users[input.subject.principal]`,
		`input.object.user == data.users[input.subject.principal][_]`,
		`lower(input.object.user) in data.users[input.subject.principal]`,
		`names := {name | some name in data.users[input.subject.principal]}; names[input.object.user]`,
	} {
		dir := policyDir(t, "allow if { "+noPredicate+"; "+rule+" }")
		write(t, dir, "data.json", `{"users": {"data": ["etl", "spark"], "other": ["web"]}}`)
		f, err := start(t, dir).Filter(t.Context(), authorizer.FilterRequest{
			Subject: authorizer.Subject{Principal: "data", Authenticated: true}, Action: authorizer.RunTask,
		})
		if want := []string{"id=^task-", "user=etl", "user=spark"}; err != nil || !f.NeedsBatch || !slices.Equal(f.Constants, want) {
			t.Errorf("%s: got %q and the error %v, want %q", rule, f.Constants, err, want)
		}
	}
}
