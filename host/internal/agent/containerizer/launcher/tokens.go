package launcher

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/tokenfile"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/secret"
)

// tokenRequestsAtOnce is how many token requests one principal can have in flight. It's low because the link to the
// master allows only a few requests in total.
const tokenRequestsAtOnce = 2

// tokenFile describes a secret volume that holds an identity token. The struct is saved in the container's record, so
// it never contains the token itself.
type tokenFile struct {
	Path     string `json:"path"`
	Audience string `json:"audience"`
	// due is when to replace the token. It's zero in a recovered container, whose tokens may be about to expire.
	due time.Time
}

// isToken reports whether a reference asks for an identity token. r may be nil.
func isToken(r *containerizer.SecretReference) bool { return r != nil && r.Name == secret.IdentityName }

func tokenFiles(s *containerizer.Spec) (all []tokenFile) {
	for _, v := range s.LocalVolumes {
		if isToken(v.Reference) {
			all = append(all, tokenFile{Path: v.Path, Audience: v.Reference.Key})
		}
	}
	return all
}

// getTokens puts identity tokens into the volumes that ask for them. A launch calls it early, so that a refusal fails
// the launch at once. The launch calls it again after the downloads, because a token can expire while they run.
func (l *Launcher) getTokens(ctx context.Context, c *container, _ *merged) error {
	files := c.recorded().Tokens
	if len(files) == 0 {
		return nil
	}
	if len(files) > maxReferences {
		return fmt.Errorf("the task asks for %d identity tokens; the limit is %d", len(files), maxReferences)
	}
	ctx, stop := l.withTimeout(ctx)
	defer stop()
	for n, f := range files {
		if time.Now().Before(f.due) {
			continue
		}
		token, err := l.awaitToken(ctx, c, f.Audience)
		if err != nil {
			return err
		}
		for i, v := range c.spec.LocalVolumes {
			if v.Path == f.Path {
				c.spec.LocalVolumes[i].Secret = []byte(token.JWT)
			}
		}
		files[n].due = spread(token.Renew)
	}
	return nil
}

// nameTokenFiles replaces each tokenfile.Variable placeholder in the environment with the token file's absolute path.
func nameTokenFiles(_ context.Context, c *container, plan *merged) error {
	env := c.spec.Command.Environment
	for _, f := range c.recorded().Tokens {
		for n := range env {
			if !filepath.IsAbs(f.Path) && env[n].Value == tokenfile.Variable(f.Path) {
				env[n].Value = filepath.Join(plan.sandbox(c.spec.Sandbox), f.Path)
			}
		}
	}
	return nil
}

// awaitToken gets a token for a launch. It retries until the master refuses or ctx ends.
func (l *Launcher) awaitToken(ctx context.Context, c *container, audience string) (containerizer.Token, error) {
	if !c.spec.Scheduled || l.config.Tokens == nil {
		return containerizer.Token{}, errors.New("only tasks and executors have identity tokens, not containers that are launched through an agent's API")
	}
	if err := tokenfile.CheckAudience(audience); err != nil {
		return containerizer.Token{}, fmt.Errorf("check the key of the secret %q: %w", secret.IdentityName, err)
	}
	c.wait("the master, for an identity token")
	defer c.wait("")
	var reason error
	for pause := (backoff.Backoff{First: firstBackoff, Last: lastBackoff}); ; {
		token, err := l.askForToken(ctx, c, audience)
		if err == nil || sdk.CodeOf(err) == sdk.FailedPrecondition {
			return token, err
		}
		if reason == nil || ctx.Err() == nil { // an earlier error is more useful than a canceled attempt's, so keep it
			reason = err
		}
		if pause.Wait(ctx) != nil {
			return token, fmt.Errorf("%w (%w)", reason, context.Cause(ctx))
		}
	}
}

func (l *Launcher) askForToken(ctx context.Context, c *container, audience string) (token containerizer.Token, err error) {
	done, err := l.launches.Take(ctx, "tokens "+c.tenant, tokenRequestsAtOnce)
	if err == nil {
		defer done()
		r := c.recorded()
		token, err = l.config.Tokens(ctx, containerizer.TokenRequest{Framework: r.Framework, Task: r.Task, Executor: r.Executor, Audience: audience})
	}
	if err != nil {
		return token, fmt.Errorf("get an identity token for the audience %.100q: %w", audience, err)
	}
	return token, nil
}

// spread returns a time a little before t, so that tasks which started together don't renew their tokens together.
func spread(t time.Time) time.Time {
	return t.Add(-rand.N(max(time.Until(t)/10, 1))) //nolint:gosec // jitter doesn't need secure randomness
}

// keepTokensValid renews a running container's tokens in the background until the container ends.
func (l *Launcher) keepTokensValid(c *container) {
	for _, f := range c.recorded().Tokens {
		l.spawn(func() {
			ctx, stop := c.untilHurried(l.ctx, nil)
			defer stop(nil)
			for backoff.Sleep(ctx, time.Until(f.due)) == nil && ctx.Err() == nil {
				f.due = l.renewToken(ctx, c, f)
			}
		})
	}
}

// renewToken replaces the token in a file, and returns when the next renewal is due. It retries until ctx ends, even
// after a refusal, because policies can change back. Meanwhile, the task keeps its old token.
func (l *Launcher) renewToken(ctx context.Context, c *container, f tokenFile) (due time.Time) {
	var token containerizer.Token
	var logged string
	for pause := (backoff.Backoff{First: 250 * time.Millisecond, Last: 30 * time.Second}); ; {
		err := l.tryRenewal(ctx, c, f, &token)
		if err == nil {
			return spread(token.Renew)
		}
		if ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			l.complain(c, "identity token not renewed; trying again", slog.Any("error", err))
		}
		if backoff.Sleep(ctx, pause.Next()) != nil {
			return f.due
		}
	}
}

// tryRenewal has the container's runtime write a fresh token to the file. It reuses *token from an earlier attempt if it's still fresh.
func (l *Launcher) tryRenewal(ctx context.Context, c *container, f tokenFile, token *containerizer.Token) (err error) {
	ctx, stop := l.withTimeout(ctx)
	defer stop()
	if !time.Now().Before(token.Renew) {
		if *token, err = l.askForToken(ctx, c, f.Audience); err != nil {
			return err
		}
	}
	done, err := l.takeLaunchTurn(c) // this counts as a launch, because the runtime may start a process
	if err != nil {
		return err
	}
	defer done()
	i := c.runBy()
	return i.call(ctx, func(ctx context.Context) error {
		replacer, ok := as[isolator.FileReplacer](i, isolator.CanDiscover)
		if !ok {
			return fmt.Errorf("isolator %q is down, or can't replace files", i.Name)
		}
		_, err := replacer.ReplaceFiles(ctx, isolator.ReplaceFilesRequest{
			Container: c.forIsolator(l.config.Instance, i), Files: []isolator.File{{Path: f.Path, Content: []byte(token.JWT)}},
		})
		return err
	})
}
