package opa

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/decisionlog"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

var _ authorizer.Replayer = (*Authorizer)(nil)

// replayedSubjects is how many subject-action pairs a replay caches.
const replayedSubjects = 1 << 14

// Replay implements authorizer.Replayer. Replaying one log takes many calls, so Replay caches the compiled policies until they change.
func (a *Authorizer) Replay(ctx context.Context, r authorizer.ReplayRequest) (authorizer.ReplayReport, error) {
	paths, err := a.paths(r.Paths)
	if err != nil {
		return authorizer.ReplayReport{}, err
	}
	c := a.replaying.Load()
	if revision, _ := fingerprint(paths); c == nil || c.revision != revision { // if fingerprint fails, policyAt reports the error
		p, err := a.policyAt(ctx, paths)
		if err != nil {
			return authorizer.ReplayReport{}, err
		}
		if c = newComparer(p, replayedSubjects); a.current.Load() == nil {
			debug.SetGCPercent(400) // collect less often: this process only replays logs, and most of OPA's allocations are short-lived
		}
		a.replaying.Store(c)
	}
	report := authorizer.ReplayReport{Revision: c.revision, Differences: make([]authorizer.Difference, len(r.Entries))}
	var taken atomic.Int64
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for i := int(taken.Add(1)) - 1; i < len(r.Entries) && ctx.Err() == nil; i = int(taken.Add(1)) - 1 {
				if e, err := decisionlog.Parse(r.Entries[i]); err == nil {
					addScope(&e)
					report.Differences[i] = c.compare(ctx, &e)
				} else {
					report.Differences[i] = authorizer.Difference{Change: authorizer.Broken, Reason: strings.ToValidUTF8(fmt.Sprintf("%.200s", err), "?")}
				}
			}
		})
	}
	workers.Wait()
	return report, ctx.Err()
}

// addedLater returns the fields that are missing from an entry because the requesting daemon was too old to send them.
func addedLater(e *decisionlog.Entry) []string {
	has := func(field string) bool { return e.Input.Object[field] != nil }
	switch {
	case e.Input.Kind == authorizer.TaskKind && has("resources") && !has("amounts"):
		return []string{"object.amounts", "object.limit_amounts", "object.group_amounts"}
	case e.Input.Kind == authorizer.ResourceKind && !has("amount"):
		return []string{"object.amount"}
	}
	return nil
}

// addScope fills in user_scope if the requesting daemon was too old to send it. Such daemons only asked about the machine's users.
func addScope(e *decisionlog.Entry) {
	hasScope := e.Input.Action == authorizer.RunTask || e.Input.Kind == authorizer.ContainerKind
	if o := e.Input.Object; hasScope && o["user"] != nil && o["user_scope"] == nil {
		o["user_scope"] = "machine"
	}
}
