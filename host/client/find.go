package client

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"

	"github.com/mezzo-cluster/mezzo/internal/encoding/lazyregexp"
	"github.com/mezzo-cluster/mezzo/internal/encoding/shell"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// ErrNotFound means that the master doesn't know a task, framework or agent, or that the user may not see it.
var ErrNotFound = errors.New("not found")

// AmbiguousError means that a name matches several objects. It lists them.
type AmbiguousError string

// Error returns the list.
func (e AmbiguousError) Error() string { return string(e) }

// shownCandidates is how many matches the error about an ambiguous name lists.
const shownCandidates = 10

// FindTask finds a task by its ID, its name, or the beginning of its ID. Among one principal's tasks, it prefers those that haven't
// ended. If owner isn't empty, it looks only in that framework; see FindFramework. If several tasks match, the error lists them.
func (c *Client) FindTask(ctx context.Context, ref, owner string) (*mesos.Task, error) {
	all, s, err := c.skimTasks(ctx)
	if err != nil {
		return nil, err
	}
	task, err := c.chooseTask(ctx, all, ref, owner)
	if err != nil {
		return nil, err
	}
	return s.whole(task)
}

// FindContainer finds a task as FindTask does, and returns the container that it runs in.
func (c *Client) FindContainer(ctx context.Context, ref, owner string) (*Container, error) {
	all, _, err := c.skimTasks(ctx)
	if err != nil {
		return nil, err
	}
	task, err := c.chooseTask(ctx, all, ref, owner)
	if err != nil {
		return nil, err
	}
	return c.Container(task)
}

func (c *Client) chooseTask(ctx context.Context, all []*mesos.Task, ref, owner string) (*mesos.Task, error) {
	found, principals, err := c.matchTasks(ctx, all, ref, owner)
	if err != nil {
		return nil, err
	}
	return onlyTask(ref, found, principals)
}

// matchTasks returns the tasks that ref can mean, and the result of principalsOf for them.
func (c *Client) matchTasks(ctx context.Context, all []*mesos.Task, ref, owner string) ([]*mesos.Task, map[string]string, error) {
	if owner != "" {
		f, err := c.FindFramework(ctx, owner)
		if err != nil {
			return nil, nil, err
		}
		id := f.GetFrameworkInfo().GetId().GetValue()
		all = slices.DeleteFunc(all, func(t *mesos.Task) bool { return t.GetFrameworkId().GetValue() != id })
	}
	names := func(t *mesos.Task) (id, name, owner string) {
		return t.GetTaskId().GetValue(), t.GetName(), t.GetFrameworkId().GetValue()
	}
	found := meant(ref, c.ByID, all, names)
	if len(found) == 0 {
		found = meant(TaskName(ref), c.ByID, all, names)
	}
	principals, err := c.principalsOf(ctx, found)
	return found, principals, err
}

// TaskName returns the name of a job's tasks: db.shop for shop/db, as under Marathon.
func TaskName(job string) string {
	path := strings.Split(strings.TrimPrefix(job, "/"), "/")
	slices.Reverse(path)
	return strings.Join(path, ".")
}

func onlyTask(ref string, found []*mesos.Task, principals map[string]string) (*mesos.Task, error) {
	found = current(found, func(t *mesos.Task) (principal string, ended bool) {
		return principals[t.GetFrameworkId().GetValue()], framework.IsTerminal(t.GetState())
	})
	return only("task", ref, "mezzo ps --all", found, func(t *mesos.Task) []string {
		owner := t.GetFrameworkId().GetValue()
		return withPrincipal(principals[owner], t.GetTaskId().GetValue(), t.GetName(), t.GetState().String(), "--framework="+owner)
	})
}

// withPrincipal adds a principal, if there is one, to the fields that describe a match. A tenant can imitate everything else.
func withPrincipal(principal string, fields ...string) []string {
	if principal == "" {
		return fields
	}
	return append(fields, "principal="+principal)
}

// principalsOf returns the principals of the tasks' frameworks by framework ID, or nothing if all tasks have the same framework.
func (c *Client) principalsOf(ctx context.Context, tasks []*mesos.Task) (map[string]string, error) {
	principals := map[string]string{}
	if !slices.ContainsFunc(tasks, func(t *mesos.Task) bool { return t.GetFrameworkId().GetValue() != tasks[0].GetFrameworkId().GetValue() }) {
		return principals, nil
	}
	active, completed, err := c.Frameworks(ctx)
	for _, f := range slices.Concat(completed, active) {
		principals[f.GetFrameworkInfo().GetId().GetValue()] = f.GetFrameworkInfo().GetPrincipal()
	}
	return principals, err
}

// current drops an ended match only if the same principal has a running one. Otherwise, a tenant could copy the name of another's
// task, and commands would pick the copy once the real one has ended.
func current[T any](found []T, about func(T) (principal string, ended bool)) []T {
	running := map[string]bool{}
	for _, x := range found {
		if principal, ended := about(x); !ended {
			running[principal] = true
		}
	}
	return slices.DeleteFunc(found, func(x T) bool {
		principal, ended := about(x)
		return ended && running[principal]
	})
}

// FindFramework finds a framework by its ID, its name, or the beginning or end of its ID. Among one principal's frameworks, it
// prefers those that haven't been removed. If several match, the error lists them.
func (c *Client) FindFramework(ctx context.Context, ref string) (*master.Response_GetFrameworks_Framework, error) {
	active, completed, err := c.Frameworks(ctx)
	if err != nil {
		return nil, err
	}
	type framework = *master.Response_GetFrameworks_Framework
	names := func(f framework) (id, name, owner string) {
		return f.GetFrameworkInfo().GetId().GetValue(), f.GetFrameworkInfo().GetName(), f.GetFrameworkInfo().GetPrincipal()
	}
	found := current(meant(ref, c.ByID, slices.Concat(active, completed), names), func(f framework) (principal string, ended bool) {
		return f.GetFrameworkInfo().GetPrincipal(), slices.Contains(completed, f)
	})
	return only("framework", ref, "mezzo frameworks --all", found, func(f framework) []string {
		id, name, principal := names(f)
		return withPrincipal(principal, id, name)
	})
}

// FindAgent finds a registered agent by its ID, its host name, or the beginning or end of its ID. If several match, the
// error lists them.
func (c *Client) FindAgent(ctx context.Context, ref string) (*master.Response_GetAgents_Agent, error) {
	agents, err := c.Agents(ctx)
	if err != nil {
		return nil, err
	}
	type agent = *master.Response_GetAgents_Agent
	found := meant(ref, c.ByID, agents, func(a agent) (id, name, owner string) {
		return a.GetAgentInfo().GetId().GetValue(), a.GetAgentInfo().GetHostname(), a.GetAgentInfo().GetId().GetValue()
	})
	return only("agent", ref, "mezzo agents", found, func(a agent) []string {
		return []string{a.GetAgentInfo().GetId().GetValue(), a.GetAgentInfo().GetHostname()}
	})
}

// ShortestID is the minimum length of a shortened ID in a table, unless a master has created the ID.
const ShortestID = 12

// meant returns the values that match ref. IDs and names have the same priority: otherwise users could name their task
// after the ID of another one, and commands would pick the wrong task. For the same reason, an exact match doesn't win
// if ref could also be the shortened ID of another owner's value. With byID, only whole IDs match.
func meant[T any](ref string, byID bool, all []T, names func(T) (id, name, owner string)) []T {
	var exact, near []T
	owners := map[string]bool{} // of the exact matches
	for _, x := range all {
		id, name, owner := names(x)
		switch {
		case id == ref || name == ref && !byID:
			exact, owners[owner] = append(exact, x), true
		case ref != "" && !byID && (BeginsWith(id, ref) || endsWith(id, ref)):
			near = append(near, x)
		}
	}
	if len(exact) == 0 {
		return near
	}
	for _, x := range near {
		id, _, owner := names(x)
		shortened := endsWith(id, ref) || !IsClusterID(id) && len(ref) >= ShortestID
		if shortened && (len(owners) > 1 || !owners[owner]) {
			exact = append(exact, x)
		}
	}
	return exact
}

// clusterID matches the IDs that masters create for agents and frameworks.
var clusterID = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}-S?[0-9]+$`)
})

// IsClusterID reports whether an ID was created by a master. Such IDs are a UUID, which many of them share, and a
// number.
func IsClusterID(id string) bool { return clusterID().MatchString(id) }

// counterAtEnd and restOfCounter match the two halves of an ID that is cut in the middle of a serial number.
var counterAtEnd, restOfCounter = lazyregexp.New(`-S?[1-9][0-9]*$`), lazyregexp.New(`^[0-9]+(\.|$)`)

// BeginsWith reports whether a text is the beginning of an ID, and doesn't cut its serial number. Otherwise, the whole ID web.k3j2-1
// would mean web.k3j2-12, once the master has forgotten the first of them.
func BeginsWith(id, text string) bool {
	rest, found := strings.CutPrefix(id, text)
	return found && (!counterAtEnd().MatchString(text) || !restOfCounter().MatchString(rest))
}

// endsWith reports whether an ID created by a master ends with a text, and the text includes the whole number.
func endsWith(id, text string) bool {
	return strings.HasSuffix(id, text) && IsClusterID(id) && len(text) >= len(id)-strings.LastIndexByte(id, '-')-1
}

// only returns the single match. Without one, the error says where to look; with several, it lists them. describe must return the ID first.
func only[T any](kind, ref, list string, found []T, describe func(T) []string) (T, error) {
	var none T
	switch len(found) {
	case 0:
		return none, notFound(kind, ref, list)
	case 1:
		return found[0], nil
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%q matches %d %ss; pass an ID:", ref, len(found), kind)
	for _, x := range found[:min(len(found), shownCandidates)] {
		b.WriteString("\n ")
		for _, field := range describe(x) {
			b.WriteString(" " + ShellWord(field))
		}
	}
	if more := len(found) - shownCandidates; more > 0 {
		fmt.Fprintf(&b, "\n  and %d more (see `%s`)", more, list)
	}
	isRef := func(x T) bool { return describe(x)[0] == ref }
	if slices.ContainsFunc(found, isRef) && slices.ContainsFunc(found, func(x T) bool { return !isRef(x) }) {
		fmt.Fprintf(&b, "\nIf you mean the %s with this ID, add --by-id.", kind)
	}
	return none, AmbiguousError(b.String())
}

// notFound returns an ErrNotFound. The master answers the same for what it hides, and it hides no agents.
func notFound(kind, ref, list string) error {
	err := fmt.Errorf("%s %q: %w (see `%s`)", kind, ref, ErrNotFound, list)
	if kind == "agent" {
		return err
	}
	return fmt.Errorf("%w, or you may not see it", err)
}

// ShellWord quotes a text for a shell if necessary. Users choose the names of tasks, so the text can contain anything.
func ShellWord(s string) string {
	switch {
	case strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsGraphic(r) || r == unicode.ReplacementChar }):
		// Shells don't understand these escapes, but the result must still be safe to paste.
		return strings.NewReplacer("$", `\x24`, "`", `\x60`, "!", `\x21`).Replace(strconv.Quote(s))
	case s == "" || strings.ContainsFunc(s, func(r rune) bool {
		blank := unicode.Is(unicode.Other_Default_Ignorable_Code_Point, r) // some letters look like spaces
		return blank || !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_.:/@%+=,", r)
	}):
		return shell.Quote(s)
	}
	return s
}
