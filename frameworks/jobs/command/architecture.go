package command

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// archAttribute is the name of the agent attribute that holds the CPU architecture.
const archAttribute = "arch"

// architectures lists the values of archAttribute among the Linux agents. It's empty if the values are unknown.
type architectures []string

// imageArchitectures maps values of archAttribute to image architectures. Sites that set the attribute often use uname's spelling.
var imageArchitectures = map[string]string{"amd64": "amd64", "x86_64": "amd64", "arm64": "arm64", "aarch64": "arm64"}

// architecturesOf returns the agents' architectures. It returns none if the user can't list agents, or if no agent reports archAttribute.
func architecturesOf(ctx context.Context, client *api.Client) architectures {
	found := map[string]bool{}
	_, err := client.Masters().EachAgent(ctx, func(a *master.Response_GetAgents_Agent) {
		attributes := map[string]string{}
		for _, attribute := range a.GetAgentInfo().GetAttributes() {
			attributes[attribute.GetName()] = attribute.GetText().GetValue()
		}
		if value := attributes[archAttribute]; imageArchitectures[value] != "" && attributes["os"] != "windows" {
			found[value] = true
		}
	})
	if err != nil {
		warn("warning: can't tell which architecture the agents have: %v", err)
		return nil
	}
	return slices.Sorted(maps.Keys(found))
}

// platformFor returns the platform to build a job's images for. It returns "" if no known architecture meets the job's constraints.
func (all architectures) platformFor(spec *job.Spec) string {
	for _, value := range all {
		excludes := func(c job.Constraint) bool { return c.Attribute == archAttribute && c.Is != "" && c.Is != value }
		if !slices.ContainsFunc(spec.Constraints, excludes) {
			return "linux/" + imageArchitectures[value]
		}
	}
	return ""
}

// unfit returns the architectures that can't run images built for platform.
func (all architectures) unfit(platform string) architectures {
	parts := strings.Split(platform, "/")
	return slices.DeleteFunc(slices.Clone(all), func(value string) bool { return slices.Contains(parts, imageArchitectures[value]) })
}

// check returns an error if no agent can run images built for platform.
func (all architectures) check(platform string) error {
	if len(all) == 0 || len(all.unfit(platform)) < len(all) {
		return nil
	}
	return fmt.Errorf("the image is for %s, but the agents are %s; build it for the platform linux/%s, from a base image that exists for it",
		platform, strings.Join(all, " and "), imageArchitectures[all[0]])
}

// constrain adds a constraint that keeps a job off the agents that can't run images built for platform.
func (all architectures) constrain(spec *job.Spec, platform string) {
	c := job.Constraint{Attribute: archAttribute, Unlike: strings.Join(all.unfit(platform), "|")}
	if c.Unlike != "" && !slices.Contains(spec.Constraints, c) {
		spec.Constraints = append(spec.Constraints, c)
	}
}
