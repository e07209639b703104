package main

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

// archAttribute is the agents' attribute with their architecture.
const archAttribute = "arch"

// architectures has the values of archAttribute that the Linux agents have. It's empty if they're unknown.
type architectures []string

// imageArchitectures translates the values of archAttribute to those of images. Sites that set the attribute often use uname's words.
var imageArchitectures = map[string]string{"amd64": "amd64", "x86_64": "amd64", "arm64": "arm64", "aarch64": "arm64"}

// architecturesOf asks the masters. The builder's default is the best guess for a user who may not list agents, and for older agents.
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

// platformFor returns the platform that a job's images should be built for, or "".
func (all architectures) platformFor(spec *job.Spec) string {
	for _, value := range all {
		excludes := func(c job.Constraint) bool { return c.Attribute == archAttribute && c.Is != "" && c.Is != value }
		if !slices.ContainsFunc(spec.Constraints, excludes) {
			return "linux/" + imageArchitectures[value]
		}
	}
	return ""
}

// unfit returns the architectures that can't run the images of a platform.
func (all architectures) unfit(platform string) architectures {
	parts := strings.Split(platform, "/")
	return slices.DeleteFunc(slices.Clone(all), func(value string) bool { return slices.Contains(parts, imageArchitectures[value]) })
}

// check returns an error if no agent can run the images of a platform.
func (all architectures) check(platform string) error {
	if len(all) == 0 || len(all.unfit(platform)) < len(all) {
		return nil
	}
	return fmt.Errorf("the image is for %s, but the agents are %s; build it for the platform linux/%s, from a base image that exists for it",
		platform, strings.Join(all, " and "), imageArchitectures[all[0]])
}

// constrain keeps a job away from the agents that can't run the images of a platform.
func (all architectures) constrain(spec *job.Spec, platform string) {
	c := job.Constraint{Attribute: archAttribute, Unlike: strings.Join(all.unfit(platform), "|")}
	if c.Unlike != "" && !slices.Contains(spec.Constraints, c) {
		spec.Constraints = append(spec.Constraints, c)
	}
}
