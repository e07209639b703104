package scheduler

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// vetDigests removes jobproto.ByDigestLabel from the tasks that couldn't have that digest in their image's name. Otherwise, whoever
// may run one tag could run every image in its repository. A job scheduler is trusted, because it only has digests from agents.
func (e *Endpoint) vetDigests(ctx context.Context, who auth.Principal, describe func(*mesos.TaskInfo) *auth.Task,
	accept *scheduler.Call_Accept,
) error {
	found := false
	eachLaunch(accept, func(_, _ int, info *mesos.TaskInfo, _ *mesos.ExecutorInfo) { found = found || pullsByDigest(info) })
	if !found || who.Claims[team.SchedulerClaim] == "true" {
		return nil
	}
	parts := launches(func(info *mesos.TaskInfo) *auth.Task { return describe(withDigestInName(info)) }, accept)
	parts = slices.DeleteFunc(parts, func(p *launchPart) bool { return p.isExecutor || !pullsByDigest(p.info) })
	v, err := e.Control.Decide(ctx, who, authorizer.RunTask, parts.objects()...)
	if err != nil {
		return err
	}
	for _, p := range parts {
		allowed := false
		for range p.possible.All {
			allowed, v.Decisions = allowed || v.Decisions[0].Allowed, v.Decisions[1:]
		}
		if !allowed {
			p.info.Labels.Labels = slices.DeleteFunc(p.info.Labels.Labels, isByDigest)
		}
	}
	return nil
}

func isByDigest(l *mesos.Label) bool { return l.GetKey() == jobproto.ByDigestLabel }

func pullsByDigest(info *mesos.TaskInfo) bool {
	return slices.ContainsFunc(info.GetLabels().GetLabels(), isByDigest)
}

// withDigestInName returns a copy of a task whose image is NAME@DIGEST. If the label is repeated, the last one counts, as on agents.
func withDigestInName(info *mesos.TaskInfo) *mesos.TaskInfo {
	info = proto.CloneOf(info)
	var suffix string
	for _, l := range info.GetLabels().GetLabels() {
		if isByDigest(l) {
			suffix = "@" + l.GetValue()
		}
	}
	if d := info.GetContainer().GetDocker(); d != nil {
		d.Image = new(d.GetImage() + suffix)
	}
	if d := info.GetContainer().GetMesos().GetImage().GetDocker(); d != nil {
		d.Name = new(d.GetName() + suffix)
	}
	return info
}
