package identity

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Token signs a token for a task or an executor on an agent; see link.TokenHandler. It records only refusals in the
// audit log, because each task renews its tokens several times an hour.
func (i *Issuer) Token(ctx context.Context, s *master.State, agent string, r link.TokenRequest) (link.Token, error) {
	a := s.Agent(agent)
	if a == nil || !a.Reconciled() {
		return link.Token{}, errors.New("the master is still adding the agent's tasks")
	}
	entry := auth.Entry{Address: a.HTTPAddress, Action: "ISSUE_IDENTITY", Object: describe(agent, r)}
	c, err := i.decide(ctx, s, a, r, &entry)
	if errors.Is(err, link.ErrTokenRefused) {
		entry.Denied = err.Error()
		i.Audit.Record(ctx, entry)
	}
	if err != nil {
		return link.Token{}, err
	}
	return i.sign(ctx, c)
}

func describe(agent string, r link.TokenRequest) string {
	holder := "task " + auth.ID(r.Task)
	if r.Task == "" {
		holder = "executor " + auth.ID(r.Executor)
	}
	return fmt.Sprintf("%s of framework %s on agent %s: audience %s", holder, auth.ID(r.Framework), agent, auth.ID(r.Audience))
}

func refuse(reason any) error { return fmt.Errorf("%w: %v", link.ErrTokenRefused, reason) }

// decide checks that the agent may have the requested token, and returns the token's claims. It also fills in the audit entry.
func (i *Issuer) decide(ctx context.Context, s *master.State, a *master.Agent, r link.TokenRequest, entry *auth.Entry) (*claims, error) {
	f := s.Framework(r.Framework)
	size, decode := s.Launched(a.ID, r.Framework, r.Task, r.Executor, time.Now())
	switch {
	case f == nil || decode == nil:
		return nil, refuse("no master has launched it on this agent, or it has ended")
	case r.Audience == "":
		return nil, refuse("the audience is empty")
	}
	// Reserve the task's size in bytes with admission control. The request is short, but decoding the task can take a lot of memory.
	ticket, err := i.Gate.Await(ctx, admit.Agents, a.Principal+" (tokens)", int64(size))
	if err != nil {
		return nil, err
	}
	defer ticket.Done()
	info := decode()
	ticket.Pause()

	entry.Principal = auth.Principal{Name: f.Principal}
	c := &claims{
		Claims: jwt.Claims{Audience: jwt.Audience{r.Audience}}, Use: auth.TaskTokenUse,
		Principal: f.Principal, Role: roleOf(info), Framework: f.ID, Task: r.Task, Agent: a.ID,
	}
	if r.Task == "" {
		c.Executor = r.Executor
	}
	if c.Team, c.Job, err = i.jobOf(f.Principal, info); err != nil {
		return nil, refuse(err)
	}
	task := &auth.Task{
		ID: r.Task, Role: c.Role, Agent: a.ID, AgentUser: a.TaskUser, Framework: view.FrameworkObject(f), Info: func() *mesos.TaskInfo { return info },
	}
	return c, i.authorize(ctx, &auth.Identity{Audience: r.Audience, Team: c.Team, Job: c.Job, Task: task}, entry)
}

func roleOf(info *mesos.TaskInfo) string {
	for _, r := range info.GetResources() {
		return r.GetAllocationInfo().GetRole() // all resources have the same role
	}
	return ""
}

// authorize asks the policies whether the entry's principal may have an identity.
func (i *Issuer) authorize(ctx context.Context, object *auth.Identity, entry *auth.Entry) (err error) {
	entry.Revision, err = i.Control.Check(ctx, entry.Principal, authorizer.IssueIdentity, object)
	if _, denied := errors.AsType[*auth.DeniedError](err); denied {
		entry.Told = true
		return refuse(err)
	}
	if sdk.CodeOf(err) == sdk.InvalidArgument && i.Control.Revision().Jobs == authorizer.JobsUnknown {
		return refuse("the authorizer doesn't know the action issue_identity; upgrade that plugin")
	}
	return err
}

// sign completes the claims, and returns them as a token.
func (i *Issuer) sign(ctx context.Context, c *claims) (link.Token, error) {
	now := time.Now() // take the time before reading the key, so that the token can't outlive the key
	r, err := i.signingKeys(ctx)
	if err != nil {
		return link.Token{}, err
	}
	if !i.Leader().Ready { // don't sign after losing leadership, because the new leader may have dropped the key
		return link.Token{}, replica.ErrNoLeader
	}
	c.Issuer, c.Subject, c.ID = i.name(r), c.subject(), rand.Text()
	c.IssuedAt, c.NotBefore = jwt.NewNumericDate(now), jwt.NewNumericDate(now.Add(-clockSkew))
	c.Expiry = jwt.NewNumericDate(now.Add(i.TokenLifetime))
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: r.find(Current).Private}, (&jose.SignerOptions{}).WithType("JWT"))
	if err != nil {
		return link.Token{}, fmt.Errorf("use the current identity key: %w", err)
	}
	text, err := jwt.Signed(signer).Claims(c).Serialize()
	if err != nil {
		return link.Token{}, fmt.Errorf("sign the token: %w", err)
	}
	// Renew early, so that two thirds of the lifetime remain to ride out a master outage. Jitter spreads out the renewals.
	renew := i.TokenLifetime/4 + mathrand.N(i.TokenLifetime/12)
	return link.Token{JWT: text, Renew: now.Add(renew), Expires: c.Expiry.Time()}, nil
}
