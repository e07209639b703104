package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// imageUserLabel makes a task follow Docker's rules: users are looked up in the image, and the default is the image's USER, or else root.
const imageUserLabel = "image_user"

// leastUser is the preferred user when the policies allow several, because it owns nothing and exists on every machine.
const leastUser = "nobody"

func (f *runFlags) addIdentityFlags(fl *pflag.FlagSet) {
	fl.StringVar(&f.user, "user", "", "`USER` to run as (default: the image's user, or else your username or your team's user)")
	fl.StringVar(&f.role, "role", "", "use this `ROLE`'s share of the cluster (default: *, or your team's only role)")
}

// addUser sets the task's user from --user. If the task has an image, addUser also adds imageUserLabel.
func (f *runFlags) addUser(t *mesos.TaskInfo) error {
	if f.user != "" {
		t.Command.User = &f.user
	}
	if f.image != "" && !f.ignoreImageUser {
		// The label comes first so that --label can override it.
		t.Labels = &mesos.Labels{Labels: slices.Insert(t.GetLabels().GetLabels(), 0, &mesos.Label{Key: new(imageUserLabel), Value: new("true")})}
	}
	return nil
}

func asksForImageUser(t *mesos.TaskInfo) bool {
	for _, l := range slices.Backward(t.GetLabels().GetLabels()) {
		if l.GetKey() == imageUserLabel {
			return l.GetValue() == "true"
		}
	}
	return false
}

// chooseIdentity picks a role and a user that the policies allow, because the framework's defaults may be denied. If it
// can't find out what the policies allow, it keeps the defaults and lets the master report any problem.
func (r *taskRun) chooseIdentity(ctx context.Context, f *runFlags, job client.Job) error {
	if f.role != "" && f.user != "" || f.needsJob() {
		return nil
	}
	info, task := job.Framework, job.Task
	for _, t := range job.Group.GetTaskGroup().GetTasks() {
		if task == nil || asksForImageUser(task) {
			task = t
		}
	}
	intent := leader.Intent{Framework: info, Task: task}
	if i := slices.IndexFunc(job.Constraints, func(c client.Constraint) bool { return c.Name == "os" }); i >= 0 {
		intent.OS = job.Constraints[i].Value
	}
	choices, err := r.client.Choices(ctx, intent)
	if leader.IsAway(err) && ctx.Err() == nil {
		r.complain("%v", err)
		return ExitError(exitNotRun)
	}
	r.noRole = choices.Roles != nil && len(choices.Roles) == 0
	switch {
	case len(choices.Roles) == 0 || f.role != "" && !slices.Contains(choices.Roles, f.role):
		return nil
	case len(choices.Roles) > 1:
		r.complain("you have several roles; choose one with --role: %s", shellWords(choices.Roles))
		return ExitError(exitNotRun)
	}
	info.Roles = choices.Roles
	if f.user != "" || len(choices.Users) == 0 {
		return nil
	}
	user, err := chooseUser(choices.Users)
	info.User = new(cmp.Or(user, info.GetUser()))
	switch {
	case asksForImageUser(task): // the framework's user matters only if policies deny the image's user
	case err != nil:
		r.complain("%v", err)
		return ExitError(exitNotRun)
	case len(choices.Users) > 1:
		r.say("running as %s; --user chooses among %s", user, shellWords(choices.Users))
	}
	return nil
}

func chooseUser(allowed []string) (string, error) {
	switch {
	case len(allowed) == 1:
		return allowed[0], nil
	case slices.Contains(allowed, leastUser):
		return leastUser, nil
	}
	return "", fmt.Errorf("you have several users; choose one with --user: %s", shellWords(allowed))
}

func shellWords(all []string) string {
	words := make([]string, len(all))
	for i, s := range all {
		words[i] = client.ShellWord(s)
	}
	return strings.Join(words, ", ")
}
