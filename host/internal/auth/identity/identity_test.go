package identity

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestKeysRotate(t *testing.T) {
	t.Parallel()
	var r keyring
	start, names := time.Now(), map[string]int{}
	for _, step := range []struct {
		at, tokenLifetime time.Duration
		want              string
	}{
		{0, time.Hour, "0 current, 1 next"},
		{23 * time.Hour, time.Minute, "0 current, 1 next"},
		{24 * time.Hour, time.Minute, "0 retired, 1 current, 2 next"},
		{25 * time.Hour, time.Minute, "0 retired, 1 current, 2 next"}, // key 0's one-hour tokens may still be valid
		{25*time.Hour + 2*time.Minute, time.Minute, "1 current, 2 next"},
		{1000 * time.Hour, time.Minute, "1 retired, 2 current, 3 next"}, // even after a long outage, the published Next key becomes Current
	} {
		r.maintain(Settings{TokenLifetime: step.tokenLifetime, KeyLifetime: 24 * time.Hour}, start.Add(step.at))
		var got []string
		for _, k := range r.Keys {
			if _, known := names[k.Private.KeyID]; !known {
				names[k.Private.KeyID] = len(names)
			}
			got = append(got, fmt.Sprint(names[k.Private.KeyID], " ", k.State))
		}
		if strings.Join(got, ", ") != step.want {
			t.Errorf("after %s: got %q, want %s", step.at, got, step.want)
		}
	}
}

func TestDroppedKeysAreReplaced(t *testing.T) {
	t.Parallel()
	var r keyring
	s, now := Settings{KeyLifetime: time.Hour}, time.Now()
	r.maintain(s, now)
	dropped := []string{r.Keys[0].Private.KeyID, r.Keys[1].Private.KeyID}
	if err := r.drop(dropped); err != nil {
		t.Fatal(err)
	}
	r.maintain(s, now)
	if r.find(Current) == nil || r.find(Next) == nil || r.drop(dropped[:1]) == nil || r.drop(dropped[1:]) == nil {
		t.Errorf("after dropping %v, the keys are %v", dropped, r.Keys)
	}
}

func TestSubjectsDiffer(t *testing.T) {
	t.Parallel()
	long, seen := strings.Repeat("x", 200), map[string]bool{}
	for _, c := range []claims{
		{Team: "a", Job: "b"}, {Team: "a", Job: long + "1"}, {Team: "a", Job: long + "2"},
		{Principal: "a", Framework: "f", Task: "t"}, {Principal: "a", Framework: "f", Executor: "t"},
		{Principal: "a", Framework: "f:task:t", Task: "u"}, {Principal: "a", Framework: "f", Task: "t:task:u"},
		{Principal: "a", Framework: "f", Task: "t%3Atask%3Au"}, {Principal: "a:framework:f", Framework: "g", Task: "t"},
		{Principal: "a", Framework: "f:framework:g", Task: "t"}, {Task: "a b"}, {Task: "a+b"}, {Task: "*?"}, {Task: strings.Repeat("é", 100)},
	} {
		subject := c.subject()
		if seen[subject] || len(subject) > maxSubject || strings.ContainsAny(subject, "*? é") {
			t.Errorf("%+v has the subject %q", c, subject)
		}
		seen[subject] = true
	}
}

func TestWhoSpeaksForATeam(t *testing.T) {
	t.Parallel()
	documents, _ := replica.Open("")
	teams := document.Document{Key: replica.Teams, Version: 1, Audience: document.Cluster, Data: []byte(`{"teams": {"web": {}, "shop": {}}}`)}
	if err := documents.Apply(document.Update{Put: []document.Document{teams}}); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		principal, team, job, task, executor string
		noLogins, believed                   bool
	}{
		"shared team":             {principal: "web", team: "web", job: "a/b.c", task: "a_b.c.1", believed: true},
		"pod":                     {principal: "web", team: "web", job: "a", task: "a.1.main", executor: "a.1", believed: true},
		"team block":              {principal: "shop-jobs", team: "shop", job: "a", task: "a.1", believed: true},
		"no logins":               {team: "any", job: "a", task: "a.1", noLogins: true, believed: true},
		"another team's login":    {principal: "shop-jobs", team: "web", job: "a", task: "a.1"},
		"a block's name":          {principal: "shop", team: "shop", job: "a", task: "a.1"},
		"a user as her own team":  {principal: "alice", team: "alice", job: "a", task: "a.1"},
		"a job with a longer one": {principal: "web", team: "web", job: "a", task: "a.b.1"},
		"only a job":              {principal: "web", job: "a", task: "a.1"},
		"only a team":             {principal: "web", team: "web", task: "a"},
	} {
		i := New(Config{Documents: documents, Settings: Settings{Teams: map[string]string{"shop": "shop-jobs"}, NoLogins: c.noLogins}})
		_, job, err := i.jobOf(c.principal, &mesos.TaskInfo{
			TaskId: &mesos.TaskID{Value: &c.task}, Executor: &mesos.ExecutorInfo{ExecutorId: &mesos.ExecutorID{Value: &c.executor}},
			Labels: &mesos.Labels{Labels: []*mesos.Label{{Key: new(team.TeamLabel), Value: &c.team}, {Key: new(team.JobLabel), Value: &c.job}}},
		})
		if (err == nil) != c.believed || (job == c.job && job != "") != c.believed {
			t.Errorf("%s: got job %q, %v", name, job, err)
		}
	}
}

// failing is an authorizer that answers with an error.
type failing struct {
	authorizer.Authorizer

	code sdk.Code
}

func (f failing) Authorize(context.Context, authorizer.Request) (authorizer.Answer, error) {
	return authorizer.Answer{}, sdk.Errorf(f.code, "no answer")
}

// An agent must retry while the authorizer is down, but not if the authorizer doesn't support the action.
func TestFailingAuthorizer(t *testing.T) {
	t.Parallel()
	task := &auth.Task{Framework: &auth.Framework{}, Info: func() *mesos.TaskInfo { return &mesos.TaskInfo{} }}
	for code, refused := range map[sdk.Code]bool{sdk.Unavailable: false, sdk.InvalidArgument: true} {
		i := New(Config{Control: auth.NewControl(failing{code: code})})
		err := i.authorize(t.Context(), &auth.Identity{Audience: "vault", Task: task}, &auth.Entry{})
		if err == nil || errors.Is(err, link.ErrTokenRefused) != refused {
			t.Errorf("%v: got %v", code, err)
		}
	}
}
