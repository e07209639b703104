package auth

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// mostUsers limits how many candidate users Choices tries, because checking a user takes a policy decision on the whole task.
const mostUsers = 32

// Choices returns the roles and users that a principal may use for a task and its framework. If the requested role or
// user is allowed, it's the only one listed. Otherwise, Choices tries the names that appear in the authorizer's filters.
//
// Users are returned only if there is exactly one role. The error is an *UnavailableError or the context's error.
func (c *Control) Choices(ctx context.Context, who Principal, t Task) (roles, users []string, err error) {
	q := &chooser{control: c, who: who, task: t}
	own := runas.Framework(t.Framework.User)
	if roles = q.roles(ctx, own); len(roles) == 0 { // the policy may require a different user for the framework
		for _, user := range firstUsers(q.constants(ctx, authorizer.RegisterFramework)["user"]) {
			if roles = q.roles(ctx, user); len(roles) > 0 {
				break
			}
		}
	}
	if len(roles) == 1 {
		q.task.Role = roles[0]
		users = q.users(ctx, own)
	}
	return roles, users, q.err
}

// CannotReserve returns the reason why a framework isn't allowed to reserve disk space for its first role. It returns
// "" if the framework is allowed to. The check isn't for any particular agent.
func (c *Control) CannotReserve(ctx context.Context, who Principal, f *Framework) (string, error) {
	disk := resource.Resource{Name: "disk", Reservations: []resource.Reservation{
		{Type: resource.Dynamic, Role: f.Roles[0], Principal: f.Principal, HasPrincipal: f.Principal != ""},
	}}
	disk.Scalar, _ = resource.Whole(1) // can't fail: 1 is in range
	v, err := c.Decide(ctx, who, authorizer.ReserveResources, &Resource{Resource: disk, Framework: f})
	if denied, reason := v.Denied(); err == nil && denied >= 0 {
		return cmp.Or(reason, "policies don't allow reserve_resources"), nil
	}
	return "", err
}

// chooser makes the policy queries for Choices. After the first error, all queries return nothing.
type chooser struct {
	control *Control
	who     Principal
	task    Task
	known   map[authorizer.Action]map[string][]string
	err     error
}

func (q *chooser) roles(ctx context.Context, user string) []string {
	object := func(role string) Object { return q.registration(role, user) }
	if own := q.allowed(ctx, authorizer.RegisterFramework, []string{q.task.Role}, object); len(own) > 0 {
		return own
	}
	others := slices.DeleteFunc(slices.Clone(q.constants(ctx, authorizer.RegisterFramework)["name"]), func(role string) bool {
		return resource.ValidateRole(role) != nil
	})
	return q.allowed(ctx, authorizer.RegisterFramework, others, object)
}

func (q *chooser) users(ctx context.Context, own string) []string {
	mayRegister := func(users ...string) []string {
		return q.allowed(ctx, authorizer.RegisterFramework, users, func(user string) Object { return q.registration(q.task.Role, user) })
	}
	registers := mayRegister(own)
	if len(q.allowed(ctx, authorizer.RunTask, registers, q.launch)) > 0 {
		return registers
	}
	named := q.constants(ctx, authorizer.RunTask)
	if len(registers) > 0 && len(named["agent_id"])+len(named["os_version"]) > 0 {
		return nil // the policy depends on the agent, so the requested user may still be allowed; suggest no others
	}
	others := slices.Concat(named["user"], named["framework.user"], q.constants(ctx, authorizer.RegisterFramework)["user"])
	if len(others) == 0 { // the policies name no users, so try the usual ones
		others = []string{q.who.Name, "nobody"}
	}
	return q.allowed(ctx, authorizer.RunTask, mayRegister(firstUsers(others)...), q.launch)
}

func firstUsers(all []string) []string {
	all = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(all))), func(user string) bool { return user == "" })
	return all[:min(len(all), mostUsers)]
}

func (q *chooser) registration(role, user string) Object {
	return &Role{Name: role, Principal: q.task.Framework.Principal, User: user, FrameworkName: q.task.Framework.Name}
}

func (q *chooser) launch(user string) Object {
	t, f := q.task, *q.task.Framework
	t.Framework, f.User, f.Roles = &f, user, []string{t.Role}
	return &t
}

// allowed builds a policy object for each name, and returns the names for which the action is allowed.
func (q *chooser) allowed(ctx context.Context, action authorizer.Action, names []string, object func(string) Object) (all []string) {
	if q.err != nil || len(names) == 0 {
		return nil
	}
	objects := make([]Object, len(names))
	for i, name := range names {
		objects[i] = object(name)
	}
	var v Verdict
	v, q.err = q.control.Decide(ctx, q.who, action, objects...)
	for i, d := range v.Decisions {
		if d.Allowed {
			all = append(all, names[i])
		}
	}
	return all
}

// constants returns the string constants in the action's policy, sorted and keyed by the field that they're compared with.
func (q *chooser) constants(ctx context.Context, action authorizer.Action) map[string][]string {
	if found, ok := q.known[action]; ok || q.err != nil || !q.control.Enabled() {
		return found
	}
	var answer authorizer.FilterAnswer
	answer, q.err = q.control.filter(ctx, q.who, action)
	found := map[string][]string{}
	addConstants(found, answer.Predicate)
	for _, pair := range answer.Constants {
		field, value, _ := strings.Cut(pair, "=")
		found[field] = append(found[field], value)
	}
	for field, values := range found {
		found[field] = slices.Compact(slices.Sorted(slices.Values(values)))
	}
	if q.known == nil {
		q.known = map[authorizer.Action]map[string][]string{}
	}
	q.known[action] = found
	return found
}

func addConstants(to map[string][]string, p authorizer.Predicate) {
	for _, part := range p.Of {
		addConstants(to, part)
	}
	if p.Left == nil || p.Right == nil {
		return
	}
	field, constant := p.Left, p.Right.Const
	if !constant.Present() {
		field, constant = p.Right, p.Left.Const
	}
	values, isList := plain(constant).([]any)
	if !isList {
		values = []any{plain(constant)}
	}
	name := strings.Join(field.Path, ".")
	for _, v := range values {
		if s, ok := v.(string); ok {
			to[name] = append(to[name], s)
		}
	}
}
