package link

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

// These limits keep a compromised agent from taking the master's memory and time.
const (
	// maxTokenRequests limits the pending token requests on a connection, and maxTokenRequest limits a request's size in bytes.
	maxTokenRequests, maxTokenRequest = 8, 8 << 10
	// tokenRate and tokenBurst are a connection's rate limit, in requests per second, and its burst size.
	tokenRate, tokenBurst = 100, 1000
)

// ErrTokenRefused means that the policies deny the audience, or that the master doesn't list the task as running on this agent.
// Retrying won't help. After any other error of Client.Token, the caller should try again.
var ErrTokenRefused = errors.New("the master refused the identity token")

// TokenRequest says who needs an identity token, and for which audience.
type TokenRequest struct {
	Framework string
	// If Task is empty, the token is for Executor, which is a custom executor or a task group's executor.
	Task, Executor string
	Audience       string
}

// Token is an identity token. Its times use the local clock.
type Token struct {
	// JWT is a secret. Never log or checkpoint it.
	JWT string
	// Renew is when to ask for the next token. It's well before Expires, so that the task keeps a valid token through a long outage.
	Renew, Expires time.Time
}

// TokenHandler is a Handler that signs identity tokens.
type TokenHandler interface {
	// Token signs a token for the given registered agent. It returns ErrTokenRefused if retrying won't help. Calls are concurrent.
	Token(ctx context.Context, agent string, r TokenRequest) (Token, error)
}

// Token asks the leader for an identity token, and waits for the answer. It returns replica.ErrNoLeader at once if there's no connection.
func (c *Client) Token(ctx context.Context, r TokenRequest) (Token, error) {
	s := c.current()
	request := &linkv1.TokenRequest{FrameworkId: r.Framework, TaskId: r.Task, ExecutorId: r.Executor, Audience: r.Audience}
	switch {
	case proto.Size(request) > maxTokenRequest/2:
		return Token{}, fmt.Errorf("%w: the audience or the IDs are too long", ErrTokenRefused)
	case s == nil:
		return Token{}, replica.ErrNoLeader
	}
	asked := time.Now()
	answer, err := s.tokens.ask(ctx, s.over, nil, func(slot uint32) {
		request.Slot = slot
		s.push(&linkv1.ToMaster{Body: &linkv1.ToMaster_TokenRequest{TokenRequest: request}})
	})
	switch {
	case err != nil:
		return Token{}, fmt.Errorf("wait for the master's answer: %w", err)
	case answer == nil:
		return Token{}, replica.ErrNoLeader
	case answer.GetRefused():
		return Token{}, refusal(answer.GetError())
	case answer.GetError() != "":
		return Token{}, errors.New(answer.GetError())
	}
	renew, lifetime := time.Duration(answer.GetRenewNanoseconds()), time.Duration(answer.GetLifetimeNanoseconds())
	return Token{JWT: answer.GetToken(), Renew: asked.Add(renew), Expires: asked.Add(lifetime)}, nil
}

// refusal is an ErrTokenRefused with the master's message.
type refusal string

func (r refusal) Error() string { return string(r) }
func (refusal) Unwrap() error   { return ErrTokenRefused }

// answerToken answers a request in the background. It returns false if the agent has broken the protocol.
func (c *conn) answerToken(s *Server, h Handler, r *linkv1.TokenRequest) bool {
	signer, signs := h.(TokenHandler)
	if !signs || c.signing.Add(1) > maxTokenRequests {
		return false
	}
	go func() {
		answer := &linkv1.TokenAnswer{Slot: r.GetSlot()}
		if token, err := c.sign(signer, r); err != nil {
			answer.Error, answer.Refused = fmt.Sprintf("%.2000s", err.Error()), errors.Is(err, ErrTokenRefused)
		} else {
			answer.Token = token.JWT
			answer.RenewNanoseconds, answer.LifetimeNanoseconds = int64(time.Until(token.Renew)), int64(time.Until(token.Expires))
		}
		c.signing.Add(-1)
		s.Send(c.id, &linkv1.ToAgent{Body: &linkv1.ToAgent_TokenAnswer{TokenAnswer: answer}})
	}()
	return true
}

func (c *conn) sign(signer TokenHandler, r *linkv1.TokenRequest) (Token, error) {
	if err := c.signingRate.Wait(c.ctx); err != nil {
		return Token{}, err
	}
	agent := c.feed.accepted()
	if agent == "" {
		return Token{}, errors.New("the agent isn't registered yet")
	}
	return signer.Token(c.ctx, agent, TokenRequest{Framework: r.GetFrameworkId(), Task: r.GetTaskId(), Executor: r.GetExecutorId(), Audience: r.GetAudience()})
}
