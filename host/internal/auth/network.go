package auth

import (
	"context"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// labelActions maps each privileged network label to the extra action that it needs. The run_task action isn't enough,
// because a policy that doesn't know about the label would allow the task.
var labelActions = map[string]authorizer.Action{"mezzo.expose": authorizer.ExposePort, "mezzo.front_door": authorizer.RunFrontDoor}

// withLabelActions updates the run_task verdict v to also deny each task that has a network label that the caller may not use.
func (c *Control) withLabelActions(ctx context.Context, who Principal, v Verdict, tasks []Object) (Verdict, error) {
	places, asked := map[authorizer.Action][]int{}, map[authorizer.Action][]Object{}
	for n, task := range tasks {
		labels, _ := task.Field("network_labels").Any().([]any)
		for _, label := range labels {
			text, _ := label.(string)
			key, _, _ := strings.Cut(text, "=")
			if action := labelActions[key]; action != "" && v.Decisions[n].Allowed && !slices.Contains(places[action], n) {
				places[action], asked[action] = append(places[action], n), append(asked[action], task)
			}
		}
	}
	for action, objects := range asked {
		second, err := c.ownVerdict(ctx, who, action, objects)
		if sdk.CodeOf(err) == sdk.InvalidArgument {
			second = uniform(v, authorizer.Decision{Reason: "the authorizer doesn't know this action; upgrade it"}, len(objects)).Verdict
		} else if err != nil {
			return Verdict{}, err
		}
		for n, d := range second.Decisions {
			if !d.Allowed {
				v.Decisions[places[action][n]] = authorizer.Decision{Reason: "it needs the right " + string(action) + ": " + d.Reason}
			}
		}
	}
	return v, nil
}
