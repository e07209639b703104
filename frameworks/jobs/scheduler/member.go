package scheduler

import (
	"maps"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// withMember adds a service instance's stable DNS name to its environment, along with the variables from the member_env and peers settings.
func withMember(l placement.Launch, domain string) placement.Launch {
	if l.Version.Spec.Type != job.Service {
		return l
	}
	v := *l.Version
	t, env := &v.Spec.Task, v.Spec.MemberVariables(l.Instance.Index, domain)
	t.Args = job.FillReferences(t.Args, env)
	if _, set := env[job.NameVariable]; !set {
		env[job.NameVariable] = job.MemberDNSName(l.Instance.Job, l.Instance.Index) + "." + domain
	}
	maps.Copy(env, t.Env)
	t.Env, l.Version = env, &v
	return l
}
