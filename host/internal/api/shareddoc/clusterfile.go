package shareddoc

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// The limits of the cluster's file. The master parses each of a document's revisions, and asks the policies about each change.
const (
	maxRevision    = 256 << 10
	maxAssignments = 32
	maxChanges     = 10_000
)

// step is what a write of the cluster's file does, or proposes to do, to some machines.
type step struct {
	from, to clusterfile.Revision
	// machines is empty if the step is for all machines.
	machines []string
	// action is the step's name in the audit log. It's empty if an earlier write has a record of the change.
	action string
}

// checkClusterFile authorizes a write of the cluster's file, which makes its author root on every machine. It returns the audit
// records of what is new in it, with their actions and objects.
func (a *API) checkClusterFile(r *http.Request, who auth.Principal, c document.Change) (records []auth.Entry, _ error) {
	if who.Name == team.Scheduler || who.Claims[team.SchedulerClaim] != "" {
		return nil, endpoint.Errorf(http.StatusForbidden, "A job scheduler can't change the cluster's file")
	}
	if err := a.permit(r, who, []auth.Setting{{}}); err != nil {
		return nil, err
	}
	next, err := decodeClusterFile(c)
	if err != nil {
		return nil, err
	}
	// The policies see the difference from the stored version. So refuse a write that names a higher version: that version could
	// exist by the time the store compares them. The store itself refuses a lower version, unless the request is a repeat.
	stored := a.Replica.Get(c.Key)
	if c.Replaces > stored.Version {
		return nil, storeError(document.ErrConflict)
	}
	var before clusterfile.Document
	_ = json.Unmarshal(stored.Data, &before) // a missing or broken document has no settings
	for _, s := range steps(before, next) {
		changes, err := s.changes()
		if err != nil {
			return nil, err
		}
		if err := a.permit(r, who, changes); err != nil {
			return nil, err
		}
		record := auth.Entry{Action: s.action, Object: s.describe(changes)}
		if s.action != "" && !slices.ContainsFunc(records, func(e auth.Entry) bool { return e.Object == record.Object }) {
			records = append(records, record)
		}
	}
	return records, nil
}

// permit asks the policies about changes, unless the request has the recovery token.
func (a *API) permit(r *http.Request, who auth.Principal, changes []auth.Setting) error {
	if _, err := a.recoverer(r); err == nil || len(changes) == 0 {
		return nil
	}
	objects := make([]auth.Object, len(changes))
	for i, c := range changes {
		objects[i] = c
	}
	verdict, err := a.Control.Decide(r.Context(), who, authorizer.ChangeCluster, objects...)
	if i, reason := verdict.Denied(); i >= 0 {
		err = a.Control.Deny(who, authorizer.ChangeCluster, strings.TrimPrefix(nameOf(changes[i])+": "+reason, ": "))
	}
	return endpoint.AccessError(err)
}

// decodeClusterFile returns the document that a change leaves. Deleting it gives all machines revision 0.
func decodeClusterFile(c document.Change) (d clusterfile.Document, _ error) {
	if c.Delete {
		return d, nil
	}
	if err := json.Unmarshal(c.Data, &d); err != nil {
		return d, endpoint.BadRequest("Document %s is invalid: %v", c.Key, err)
	}
	if c.Audience != document.Cluster || len(d.Assignments) > maxAssignments {
		return d, endpoint.BadRequest("Document %s needs the audience %s, and at most %d assignments", c.Key, document.Cluster, maxAssignments)
	}
	return d, nil
}

// steps compares each revision of the next document with the one that is current now. A machine that is in an unfinished rollout
// has another one, so leaving that rollout is a step, too.
func steps(before, next clusterfile.Document) (all []step) {
	ifNew := func(r clusterfile.Revision, in clusterfile.Document) string {
		if r == in.Current || slices.ContainsFunc(in.Assignments, func(a clusterfile.Assignment) bool { return a.Revision == r }) {
			return ""
		}
		return "CHANGE_CLUSTER"
	}
	all = append(all, step{from: before.Current, to: next.Current, action: ifNew(next.Current, before)})
	assigned := map[string]clusterfile.Revision{}
	for _, a := range slices.Backward(next.Assignments) {
		all = append(all, step{from: before.Current, to: a.Revision, machines: a.Machines, action: ifNew(a.Revision, before)})
		for _, machine := range a.Machines {
			assigned[machine] = a.Revision
		}
	}
	for _, a := range before.Assignments {
		moved := map[clusterfile.Revision][]string{}
		for _, machine := range a.Machines {
			to, listed := assigned[machine]
			if !listed {
				to = next.Current
			}
			moved[to] = append(moved[to], machine)
		}
		delete(moved, a.Revision)
		for to, machines := range moved {
			all = append(all, step{from: a.Revision, to: to, machines: machines, action: ifNew(a.Revision, next)})
		}
	}
	if p := next.Proposal; p != nil {
		proposed := step{from: before.Current, to: p.Revision}
		if before.Proposal == nil || before.Proposal.Revision != p.Revision {
			proposed.action = "CHECK_CLUSTER_CHANGE"
		}
		all = append(all, proposed)
	}
	return all
}

func (s step) changes() ([]auth.Setting, error) {
	if s.from == s.to {
		return nil, nil
	}
	if len(s.to.Text) > maxRevision {
		return nil, endpoint.Errorf(http.StatusRequestEntityTooLarge, "The cluster's file can have at most %d KiB", maxRevision>>10)
	}
	to, err := outlineOf(s.to)
	if err != nil {
		return nil, endpoint.BadRequest("The cluster's file is invalid: %v", err)
	}
	from, _ := outlineOf(s.from) // no daemon runs a broken revision, and it must be possible to replace one
	changes := from.changesTo(to)
	if len(changes) > maxChanges {
		return nil, endpoint.Errorf(http.StatusRequestEntityTooLarge, "Change at most %d settings at a time", maxChanges)
	}
	for i := range changes {
		changes[i].Machines = s.machines
	}
	return changes, nil
}

// describe returns the Object field for a step's audit record.
func (s step) describe(changes []auth.Setting) string {
	const maxValue = 80
	var texts []string
	for _, c := range changes {
		texts = append(texts, nameOf(c)+" = "+display.Excerpt(cmp.Or(c.New, "(removed)"), maxValue))
	}
	return fmt.Sprintf("revision %d to %d, changes: %d; %s", s.from.Number, s.to.Number, len(changes), strings.Join(texts, "; "))
}

func nameOf(c auth.Setting) string {
	if c.Block == "" {
		return c.Path
	}
	return fmt.Sprintf("%s of machines %s", c.Path, auth.ID(c.Block))
}
