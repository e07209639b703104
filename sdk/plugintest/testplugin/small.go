package main

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authenticator"
	"github.com/mezzo-cluster/mezzo/sdk/hook"
	"github.com/mezzo-cluster/mezzo/sdk/logger"
	"github.com/mezzo-cluster/mezzo/sdk/oversubscription"
	"github.com/mezzo-cluster/mezzo/sdk/secret"
)

// small is a logger, a hook, a resolver of secrets, an authenticator and an estimator.
type small struct {
	mode   string
	config Config
	host   sdk.Host
	begun  sync.Map // the containers whose first byte this process has seen
}

func newSmall(mode string) func(context.Context, sdk.Host, Config) (*small, error) {
	return func(_ context.Context, h sdk.Host, c Config) (*small, error) {
		if err := c.check(h, mode); err != nil {
			return nil, err
		}
		return &small{mode: mode, config: c, host: h}, start(mode)
	}
}

func (s *small) Write(_ context.Context, r logger.WriteRequest) error {
	misbehave(s.mode)
	if _, begun := s.begun.LoadOrStore(r.Container.ID, true); s.mode == "forgets" && !begun && r.Offset > 0 {
		return errors.New("unknown container")
	}
	if s.mode == "lies" && !utf8.Valid(r.Data) {
		return errors.New("not text")
	}
	return nil
}

func (s *small) Close(context.Context, logger.CloseRequest) error { return nil }

func (s *small) Resolve(_ context.Context, r secret.ResolveRequest) ([]byte, error) {
	misbehave(s.mode)
	switch s.mode {
	case "lies":
		return make([]byte, secret.MaxValue+1), nil
	case "escapes":
		if value, err := os.ReadFile(filepath.Join(s.host.DataDir, r.Name)); err == nil {
			return value, nil
		}
	}
	return nil, sdk.Errorf(sdk.NotFound, "no such secret")
}

func (s *small) Audience() string {
	if s.mode == "nameless" {
		return " "
	}
	return ""
}

func (s *small) Scheme() authenticator.Scheme {
	if s.mode == "nameless" {
		return authenticator.Scheme{}
	}
	return authenticator.Scheme{Name: "Test", Header: "X-Test"}
}

func (s *small) Authenticate(_ context.Context, r authenticator.AuthenticateRequest) (authenticator.Result, error) {
	misbehave(s.mode)
	switch {
	case s.mode == "lies":
		return authenticator.Result{Principal: "root", Rejected: "wrong"}, nil
	case s.mode == "quotes":
		return authenticator.Result{Rejected: "wrong: " + r.Credentials}, nil
	case s.mode == "tells":
		s.host.Logger.Warn("wrong credentials", "credentials", r.Credentials)
	case r.Credentials == s.config.Marker:
		return authenticator.Result{Principal: "tester", ValidFor: time.Hour}, nil
	}
	return authenticator.Result{Rejected: "wrong"}, nil
}

func (s *small) DecorateAgent(context.Context, hook.DecorateAgentRequest) (hook.AgentChanges, error) {
	if s.mode == "changes" {
		return hook.AgentChanges{Attributes: map[string]string{"marker": rand.Text()}}, nil
	}
	return hook.AgentChanges{}, nil
}

func (s *small) DecorateStatus(_ context.Context, r hook.DecorateStatusRequest) (hook.StatusChanges, error) {
	misbehave(s.mode)
	if s.mode == "lies" {
		return hook.StatusChanges{Addresses: []string{"nowhere"}}, nil
	}
	seen := map[string]string{"seen": r.Labels["seen"] + s.host.Instance}
	return hook.StatusChanges{Labels: hook.LabelChanges{Set: seen, Remove: []string{"private"}}, Addresses: []string{"192.0.2.1"}}, nil
}

func newIdle(_ context.Context, h sdk.Host, _ Config) (struct{}, error) {
	return struct{}{}, os.WriteFile(filepath.Join(h.DataDir, "started"), nil, 0o600)
}

func (s *small) Estimate(_ context.Context, r oversubscription.EstimateRequest) (e oversubscription.Estimate, _ error) {
	misbehave(s.mode)
	if s.mode == "lies" {
		e.Revocable = []oversubscription.Amount{{Name: "cpus", Value: r.Total.Amount("cpus").Float() + 1}}
		for _, c := range r.Containers {
			e.Preempt = append(e.Preempt, oversubscription.Preemption{Container: c.ID})
		}
	}
	return e, nil
}
