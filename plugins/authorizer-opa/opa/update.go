package opa

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/policystore"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// updater updates the shipped files among the shared policies, while the plugin's master leads.
type updater struct {
	writer document.Writer

	mu sync.Mutex
	// stop ends the goroutine that makes the updates. It's nil while there is none.
	stop    context.CancelFunc
	running sync.WaitGroup
}

// UpdateRights implements document.Author.
func (a *Authorizer) UpdateRights(r document.Rights) {
	u := &a.updater
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.stop != nil {
		u.stop()
		u.stop = nil
	}
	if r.Leading && a.config.takesPushes() && !a.toolsOnly {
		var ctx context.Context
		ctx, u.stop = context.WithCancel(context.Background())
		u.running.Go(func() { a.keepUpdating(ctx) })
	}
}

func (a *Authorizer) keepUpdating(ctx context.Context) {
	pause := backoff.Backoff{First: time.Second, Last: time.Minute}
	for {
		a.switching.Lock()
		documents, arrived := maps.Clone(a.documents), a.arrived
		a.switching.Unlock()
		if err := a.updateShipped(ctx, documents); err != nil && !errors.Is(err, document.ErrConflict) && ctx.Err() == nil {
			a.log.Warn("shipped policies not updated; trying again", "error", err)
			_ = pause.Wait(ctx) // the next round notices if ctx has ended
			continue
		}
		select {
		case <-arrived:
		case <-ctx.Done():
			return
		}
	}
}

// updateShipped makes this release's update if it's due, or stores why it can't be made.
func (a *Authorizer) updateShipped(ctx context.Context, documents document.Set) error {
	s, err := policystore.Decode(policystore.Authorizer(a.name), documents)
	if err != nil || !s.Following.Due(version.Source) {
		return err
	}
	input := strings.Join([]string{version.Source, documents[s.Authorizer.Key()].Revision(), documents[document.Teams()].Revision()}, " ")
	if s.Following.Failure != nil && s.Following.Failure.Input == input {
		return nil
	}
	shipped, err := policystore.Shipped()
	if err != nil {
		return err
	}
	update := s.UpdateTo(version.Source, shipped)
	changes, refusal := s.Updating(update, time.Now())
	if refusal == nil && !maps.Equal(s.Files, update.Files) {
		folder, err := os.MkdirTemp(a.dataDir, "update")
		if err != nil {
			return fmt.Errorf("check the updated policies: %w", err)
		}
		defer os.RemoveAll(folder)
		if err := update.Files.Write(folder); err != nil {
			return err
		}
		refusal = a.checkUpdate(ctx, s, folder)
	}
	if refusal != nil {
		failed := *s.Following
		failed.Failure = &policystore.Failure{Release: version.Source, Input: input, Reason: refusal.Error()}
		changes = []document.Change{s.Follow(failed)}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	_, err = a.updater.writer.Write(ctx, changes...)
	return err
}

// checkUpdate makes the checks of `mezzo policy push` on the updated policies in a folder.
func (a *Authorizer) checkUpdate(ctx context.Context, s policystore.State, folder string) error {
	paths := []string{folder}
	place := func(l authorizer.Location) string {
		return fmt.Sprintf("%s:%d", strings.TrimPrefix(l.File, folder+string(filepath.Separator)), l.Line)
	}
	found, err := a.Check(ctx, authorizer.CheckRequest{Paths: paths})
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(found, isError); i >= 0 {
		return fmt.Errorf("%s: %s", place(found[i].Location), found[i].Message)
	}
	next, err := a.policyAt(ctx, paths)
	if err != nil {
		return err
	}
	if err := a.checkAdministrators(ctx, s, next); err != nil {
		return err
	}
	report, err := a.Test(ctx, authorizer.TestOptions{Paths: paths})
	for _, r := range report.Results {
		if !r.Passed && !r.Skipped {
			return fmt.Errorf("%s: the test %s would fail", place(r.Location), r.Name)
		}
	}
	return err
}

// checkAdministrators returns an error if somebody who can change the policies and the teams now couldn't with the next policy.
func (a *Authorizer) checkAdministrators(ctx context.Context, s policystore.State, next *policy) error {
	active, err := a.active()
	if err != nil {
		return err
	}
	subjects, err := administrators(active, s.History)
	if err != nil {
		return err
	}
	denied := func(d authorizer.Decision) bool { return !d.Allowed }
	for name, subject := range subjects {
		r := authorizer.Request{Subject: subject, Action: authorizer.GetEndpointWithPath, Objects: s.Endpoints()}
		before, _, errBefore := active.answer(ctx, r)
		after, _, errAfter := next.answer(ctx, r)
		if err := errors.Join(errBefore, errAfter); err != nil {
			return err
		}
		if i := slices.IndexFunc(after.Decisions, denied); i >= 0 && !slices.ContainsFunc(before.Decisions, denied) {
			return fmt.Errorf("%s would be locked out: %s", name, after.Decisions[i].Reason)
		}
	}
	return nil
}

// administrators returns those whom the data lists, and those who have pushed policies, whom a site's own rule may allow that.
func administrators(p *policy, history []policystore.Push) (map[string]authorizer.Subject, error) {
	data, err := p.teams.over(p.data)
	if err != nil {
		return nil, err
	}
	names := texts(data["admins"])
	for _, push := range history {
		names = append(names, push.By)
	}
	subjects := map[string]authorizer.Subject{}
	for _, name := range names {
		subjects[name] = authorizer.Subject{Principal: name, Authenticated: true}
	}
	for _, group := range texts(data["admin_groups"]) {
		subjects["the group "+group] = authorizer.Subject{Principal: "a member", Groups: []string{group}, Authenticated: true}
	}
	return subjects, nil
}
