package cli

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
)

// completionTime is how long the shell waits for names from the cluster.
const completionTime = 5 * time.Second

// plainWord matches the names that are offered. Tenants choose names, and shells evaluate what they complete.
var plainWord = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^\w[\w.@/+-]*$`) })

// nameLister returns the names and IDs of one kind of object.
type nameLister func(context.Context, *client.Client) ([]string, error)

// addCompletion lets shells complete the flags --agent and --framework, and the first argument if the usage calls it TASK,
// AGENT or FRAMEWORK.
func (o *Options) addCompletion(c *cobra.Command) {
	for _, sub := range c.Commands() {
		o.addCompletion(sub)
	}
	_, usage, _ := strings.Cut(strings.Replace(c.Use, " [flags]", "", 1), " ")
	first, _, _ := strings.Cut(usage, " ")
	var kinds []nameLister
	for kind, list := range map[string]nameLister{"TASK": taskNames, "AGENT": agentNames, "FRAMEWORK": frameworkNames} {
		if slices.Contains(strings.Split(strings.Trim(first, "[.]"), "|"), kind) {
			kinds = append(kinds, list)
		}
		_ = c.RegisterFlagCompletionFunc(strings.ToLower(kind), o.complete(list)) // fails if there's no such flag
	}
	if kinds == nil {
		return
	}
	c.ValidArgsFunction = func(cmd *cobra.Command, before []string, begin string) ([]string, cobra.ShellCompDirective) {
		if len(before) > 0 && !strings.Contains(first, "...") {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return o.complete(kinds...)(cmd, before, begin)
	}
}

func (o *Options) complete(kinds ...nameLister) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, begin string) ([]string, cobra.ShellCompDirective) {
		c, err := o.Client()
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		defer c.Close()
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTime)
		defer cancel()
		var all []string
		for _, list := range kinds {
			names, _ := list(ctx, c) // the command itself will report the error
			all = append(all, names...)
		}
		all = slices.DeleteFunc(all, func(name string) bool { return !strings.HasPrefix(name, begin) || !plainWord().MatchString(name) })
		slices.Sort(all)
		return slices.Compact(all), cobra.ShellCompDirectiveNoFileComp
	}
}

func taskNames(ctx context.Context, c *client.Client) (names []string, err error) {
	tasks, err := c.Tasks(ctx)
	for _, t := range slices.Concat(tasks.Active, tasks.Unreachable) {
		names = append(names, t.GetName(), t.GetTaskId().GetValue())
	}
	return names, err
}

func agentNames(ctx context.Context, c *client.Client) (names []string, err error) {
	agents, err := c.Agents(ctx)
	for _, a := range agents {
		names = append(names, a.GetAgentInfo().GetHostname(), a.GetAgentInfo().GetId().GetValue())
	}
	return names, err
}

func frameworkNames(ctx context.Context, c *client.Client) (names []string, err error) {
	frameworks, _, err := c.Frameworks(ctx)
	for _, f := range frameworks {
		names = append(names, f.GetFrameworkInfo().GetName(), f.GetFrameworkInfo().GetId().GetValue())
	}
	return names, err
}
