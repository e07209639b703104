package access

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// A personal job or a home volume belongs to one person. Only that person and the team's owners may change or use it. In the
// scheduler's API, this rule applies no matter what the policies allow. For direct access to the job's tasks, the policies enforce it.

const (
	// personalProbe is a dummy operation that tests whether the policies protect the tasks of personal jobs. If they do,
	// they deny the operation to everybody, and give personalProof as the reason.
	personalProbe = "probe_personal"
	personalProof = "these policies protect personal tasks"
)

// person returns the name of the person whose personal jobs the caller may use. If the caller is a head job (a job that
// dispatches other jobs), that's the job's owner. If the head job isn't personal, person returns "", because any
// teammate can get that job's token.
func (c Caller) person() string {
	if c.HeadOf != nil {
		return c.HeadOf.Spec().Person
	}
	return c.Principal
}

// Owns reports whether the caller of t is the owner of a job.
func (t *Team) Owns(j *job.Job) bool { return j.Owner() == t.caller.author() }

// markPersonal returns copies of the jobs, with Spec.Person set to the caller in each personal job. The exception is a spec
// that names the same person as the existing job. It keeps that person, so a team owner can restart someone else's job
// without taking it over. If the team has personal_users, tasks that don't name a user run as Spec.Person.
func (t *Team) markPersonal(jobs []job.Spec) []job.Spec {
	state, marked := t.state(), slices.Clone(jobs)
	personalUsers := t.team.Settings().PersonalUsers
	for n := range marked {
		s := &marked[n]
		switch current := personOf(state.Job(s.Name)); {
		case current != "" && s.Person == current:
		case current != "" || personalUsers || len(job.WorkspaceKeys(s.Name))+len(s.HomeKeys()) > 0:
			s.Person = t.caller.person()
		default:
			s.Person = ""
		}
		if personalUsers {
			runAsPerson(s)
		}
	}
	return marked
}

func runAsPerson(s *job.Spec) {
	s.Task.Containers = slices.Clone(s.Task.Containers)
	for _, task := range s.Task.AllTasks() {
		if !task.NamesUser() {
			task.User = s.Person
		}
	}
}

func personOf(j *job.Job) string {
	if j == nil {
		return ""
	}
	return j.Spec().Person
}

// decidePersonal denies any step that touches another person's job or volume. It updates the steps' verdicts in place.
func (t *Team) decidePersonal(ctx context.Context, steps []step, all []verdict) error {
	state := t.state()
	var launches []int
	for n, s := range steps {
		if !all[n].allowed {
			continue
		}
		if why := t.personalRefusal(state, s); why != "" {
			all[n].allowed, all[n].reason = false, why
		} else if spec := s.launching(); spec != nil && spec.Person != "" {
			launches = append(launches, n)
		}
	}
	if len(launches) == 0 || t.caller.HeadOf != nil { // if the caller is a job, the jobs it dispatches were checked when they were submitted
		return nil
	}
	protected, err := t.protectsPersonalTasks(ctx)
	if err != nil || protected {
		return err
	}
	for _, n := range launches {
		all[n].allowed = false
		all[n].reason = "the job is personal, but the cluster's policies wouldn't keep teammates out of its tasks; " +
			"an administrator can add personal.rego, as docs/reference/teams.md#personal-jobs explains"
	}
	return nil
}

func (t *Team) protectsPersonalTasks(ctx context.Context) (bool, error) {
	probe := fieldsOf(t.unstored(personalProbe, ""))
	answer, err := t.policies.ask(ctx, t.caller, remoteauth.Question{Action: authorizer.RunJob, Objects: []map[string]any{probe}})
	return err == nil && strings.Contains(answer.Decisions[0].Reason, personalProof), err
}

// launching returns the job's spec if the step can start instances of it, or else nil.
func (s step) launching() *job.Spec {
	o, isJob := s.object.(*jobObject)
	if isJob && (s.running() != nil || s.operation == opScale || s.operation == opDispatch) {
		return &o.version.Spec
	}
	return nil
}

// personalRefusal returns why the caller may not take a step, or "".
func (t *Team) personalRefusal(state *job.State, s step) string {
	stored, spec := state.Job(s.job), s.launching()
	if why := t.ownershipRefusal(keysOf(state, s)); why != "" || spec == nil {
		return why
	}
	if person := personOf(stored); person != "" && person != spec.Person {
		return fmt.Sprintf("it stays the personal job of %s until it's purged; use another name", person)
	}
	if key := foreignKey(spec.Person, job.WorkspaceKeys(strings.Join(append([]string{spec.Name}, spec.AllAliases()...), " "))); key != "" {
		return fmt.Sprintf("its name or an alias is reserved for the workspace of %.100s; use another name", key)
	}
	if setsPersonLabel(spec) {
		return "only the scheduler sets the label " + team.PersonLabel
	}
	if settings := t.team.Settings(); settings.PersonalUsers {
		return userRefusal(spec, settings.Users)
	}
	return ""
}

// ownershipRefusal returns a reason to deny the request if a workspace key belongs to someone else. Team owners are exempt.
func (t *Team) ownershipRefusal(keys []string) string {
	key := foreignKey(t.caller.person(), keys)
	if key == "" || t.standing.Owner {
		return ""
	}
	return fmt.Sprintf("only %.100s and the team's owners may use that person's personal jobs and home volumes", key)
}

// keysOf returns the job.WorkspaceKey of each person whose job or home volume a step touches.
func keysOf(state *job.State, s step) (keys []string) {
	if person := personOf(state.Job(s.job)); person != "" {
		keys = append(keys, job.WorkspaceKey(person))
	}
	if spec := s.launching(); spec != nil && spec.Person != "" {
		keys = append(append(keys, job.WorkspaceKey(spec.Person)), spec.HomeKeys()...)
	}
	if s.operation == opAbandonHost { // this also gives up the volumes of a purged job with the same name
		for home := range state.Homes {
			if volume, found := strings.CutPrefix(home, s.job+" "); found {
				keys = append(keys, job.WorkspaceKeys(volume)...)
			}
		}
	}
	return keys
}

func foreignKey(person string, keys []string) string {
	for _, key := range keys {
		if key != job.WorkspaceKey(person) {
			return key
		}
	}
	return ""
}

// setsPersonLabel reports whether a job sets the person label through a Docker parameter. The scheduler removes
// reserved labels, but a Docker parameter would bypass that.
func setsPersonLabel(s *job.Spec) bool {
	return slices.ContainsFunc(s.Task.AllTasks(), func(t *job.Task) bool {
		return slices.ContainsFunc(t.DockerParameters, func(p string) bool { return strings.Contains(p, "="+team.PersonLabel) })
	})
}

// userRefusal returns why a job can't run in a team with personal_users, or "". The users argument lists the team's allowed users.
func userRefusal(s *job.Spec, users []string) string {
	if s.Person == "" {
		return "the team has personal_users, and this version is from before that; run the job's file again"
	}
	if !slices.Contains(users, s.Person) {
		return fmt.Sprintf("the team's tasks run as the person who starts them, but %s isn't among its users in teams.hcl", s.Person)
	}
	for _, task := range s.Task.AllTasks() {
		if task.User != s.Person { // no need to check Docker parameters: a valid job can't set a different user there
			return fmt.Sprintf("the team's tasks run as the person who starts them, so this job can only run as %s; remove its user", s.Person)
		}
	}
	return ""
}
