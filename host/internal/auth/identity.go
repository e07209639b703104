package auth

import "github.com/mezzo-cluster/mezzo/sdk/authorizer"

// TaskTokenUse is the token_use claim in tasks' identity tokens. Daemons never accept these as logins, even if they trust the signing key.
const TaskTokenUse = "mezzo-task"

// Identity is the policy object for a token that a task asks for. Team and Job are empty unless the task belongs to a job.
type Identity struct {
	Audience, Team, Job string
	Task                *Task
}

// Kind returns IdentityKind.
func (*Identity) Kind() authorizer.Kind { return authorizer.IdentityKind }

// Field implements authorizer.FieldSource.
func (i *Identity) Field(name string) authorizer.Value {
	switch name {
	case "audience":
		return text(i.Audience)
	case "team":
		return text(i.Team)
	case "job":
		return text(i.Job)
	case "task":
		return authorizer.FieldsValue(i.Task)
	}
	return authorizer.Value{}
}

// Each implements authorizer.FieldSource.
func (i *Identity) Each(yield func(string, authorizer.Value) bool) {
	each(i, []string{"audience", "team", "job", "task"}, yield)
}
