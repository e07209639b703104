package identity

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/url"
	"strings"

	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// maxSubject is the length of the longest "sub" claim that Google Cloud accepts, in bytes.
const maxSubject = 127

type claims struct {
	jwt.Claims

	// Use is always auth.TaskTokenUse.
	Use       string `json:"token_use"`
	Principal string `json:"principal,omitempty"`
	Role      string `json:"role,omitempty"`
	Framework string `json:"framework"`
	// A token has either Task or Executor.
	Task     string `json:"task,omitempty"`
	Executor string `json:"executor,omitempty"`
	Agent    string `json:"agent"`
	Team     string `json:"team,omitempty"`
	Job      string `json:"job,omitempty"`
}

// subject returns the "sub" claim. Services match on its prefix, so the parts that a tenant can't choose come first. Colons,
// wildcards and "#" are escaped in each part. If the subject is too long, it's truncated and ends with "#" and a hash.
func (c *claims) subject() string {
	parts := []string{"principal", c.Principal, "framework", c.Framework, "task", c.Task}
	switch {
	case c.Team != "":
		parts = []string{"team", c.Team, "job", c.Job}
	case c.Task == "":
		parts[4], parts[5] = "executor", c.Executor
	}
	for n, part := range parts {
		parts[n] = strings.ReplaceAll(url.QueryEscape(part), "%2F", "/")
	}
	whole := strings.Join(parts, ":")
	if len(whole) <= maxSubject {
		return whole
	}
	sum := sha256.Sum256([]byte(whole))
	hash := "#" + base64.RawURLEncoding.EncodeToString(sum[:24])
	return whole[:maxSubject-len(hash)] + hash
}

// jobOf returns the team and job from a task's labels, if any. It fails unless that team's scheduler set the labels. The scheduler
// is identified by its principal. The framework's description can't be trusted, because after a failover it may come from any agent.
func (i *Issuer) jobOf(principal string, info *mesos.TaskInfo) (teamName, job string, err error) {
	teamName, job = label(info, team.TeamLabel), label(info, team.JobLabel)
	if teamName == "" && job == "" {
		return "", "", nil
	}
	if !i.NoLogins && !i.isScheduler(principal, teamName) {
		return "", "", fmt.Errorf("the task's labels name team %.100q, but %q isn't the job scheduler's login for that team; "+
			"if the scheduler has a team block, add the team to identity_teams in the masters' configuration", teamName, principal)
	}
	// Schedulers of release 0.1.0 let a job set any label, so the job label could be forged. Compare the label with the
	// instance's ID, because the scheduler begins that ID with the job's name.
	instance := cmp.Or(info.GetExecutor().GetExecutorId().GetValue(), info.GetTaskId().GetValue())
	named := strings.ReplaceAll(instance[:max(0, strings.LastIndexByte(instance, '.'))], "_", "/")
	if teamName == "" || job == "" || job != named {
		return "", "", fmt.Errorf("the labels %s and %s don't match the task's ID; only the job scheduler may set them", team.TeamLabel, team.JobLabel)
	}
	return teamName, job, nil
}

// isScheduler reports whether the job scheduler runs the team's jobs as the given principal.
func (i *Issuer) isScheduler(principal, teamName string) bool {
	if configured, found := i.Teams[teamName]; found {
		return principal == configured
	}
	shared, _ := i.teams.Get() // an invalid document has no teams
	_, found := shared.Teams[teamName]
	return found && principal == teamName
}

func label(info *mesos.TaskInfo, name string) string {
	for _, l := range info.GetLabels().GetLabels() {
		if l.GetKey() == name {
			return l.GetValue()
		}
	}
	return ""
}
