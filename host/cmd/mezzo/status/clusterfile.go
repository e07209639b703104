package status

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// fileStatus compares the machines with the cluster's file.
type fileStatus struct {
	// Revision is that of the last finished rollout. It's 0 if no file was applied.
	Revision int `json:"revision"`
	// Rollout is set while a rollout runs, or is unfinished.
	Rollout *fileRollout `json:"rollout,omitempty"`
	// Differences has an element for each way in which a daemon differs from the file.
	Differences []difference `json:"differences"`
}

type fileRollout struct {
	// Revision is the one that some machines have been given, which are in Machines.
	Revision int      `json:"revision"`
	Machines []string `json:"machines"`
	// By is who drives the rollout. It's empty if the command was interrupted.
	By string `json:"by,omitempty"`
}

type difference struct {
	Host   string `json:"host"`
	Daemon string `json:"daemon"`
	Cause  cause  `json:"cause"`
	Detail string `json:"detail"`
}

// cause says why a daemon differs from the cluster's file.
type cause string

const (
	behind     cause = "behind"
	wentBack   cause = "went_back"
	inTrial    cause = "in_trial"
	apart      cause = "apart"
	overridden cause = "overridden"
	unadopted  cause = "unadopted"
)

// readFile compares the daemons with the cluster's file. It returns nil if none follows the file, or the user may not see that.
func readFile(ctx context.Context, c *client.Client, daemons []fleet.DaemonStatus) (*fileStatus, error) {
	if !slices.ContainsFunc(daemons, func(d fleet.DaemonStatus) bool { return d.Settings != nil }) {
		return nil, nil //nolint:nilnil // there is nothing to compare
	}
	var document clusterfile.Document
	_, err := replica.Client{Masters: c.Client}.Read(ctx, replica.ClusterFile, &document)
	if leader.IsStatus(err, http.StatusForbidden) {
		return nil, nil //nolint:nilnil // there is nothing to compare
	}
	if err != nil {
		return nil, fmt.Errorf("read the cluster's file: %w", err)
	}
	return compareWithFile(document, daemons, time.Now()), nil
}

func compareWithFile(document clusterfile.Document, daemons []fleet.DaemonStatus, now time.Time) *fileStatus {
	f := &fileStatus{Revision: document.Current.Number, Differences: []difference{}}
	hosts := map[string]string{}
	for _, d := range daemons {
		if r := d.Settings; r != nil {
			hosts[r.Machine] = r.Host
			f.compare(d.Kind, r, document.AssignmentOf(r.Machine).Revision.Number)
		} else if d.Reported && f.Revision > 0 {
			detail := "it doesn't follow the cluster's file, because it was set up by hand, or runs an earlier release"
			f.Differences = append(f.Differences, difference{d.Name, d.Kind, apart, detail})
		}
	}
	for _, a := range document.Assignments {
		if f.Rollout == nil {
			f.Rollout = &fileRollout{}
		}
		f.Rollout.Revision = a.Revision.Number // the last assignment is the newest
		for _, machine := range a.Machines {
			f.Rollout.Machines = append(f.Rollout.Machines, cmp.Or(hosts[machine], machine))
		}
	}
	if lease := document.Lease; f.Rollout != nil && lease != nil && lease.Until.After(now) {
		f.Rollout.By = cmp.Or(lease.By, "somebody")
	}
	return f
}

// compare adds the differences of a daemon that should run the revision wanted.
func (f *fileStatus) compare(kind string, r *replica.SettingsReport, wanted int) {
	add := func(why cause, format string, args ...any) {
		f.Differences = append(f.Differences, difference{r.Host, kind, why, fmt.Sprintf(format, args...)})
	}
	switch {
	case r.Trial != "":
		add(inTrial, "it's trying revision %d of the cluster's file, and goes back unless that is confirmed", r.Revision)
	case r.Revision == wanted:
	case r.Failure != nil && r.Failure.Revision == wanted:
		add(wentBack, "it has gone back from revision %d of the cluster's file to %d: %s", wanted, r.Revision, cli.FirstLine(r.Failure.Reason))
	default:
		add(behind, "it has revision %d of the cluster's file instead of %d; see the daemon's log", r.Revision, wanted)
	}
	if len(r.Overridden) > 0 {
		add(overridden, "the machine's own file overrides %s", cli.SomeOf(r.Overridden))
	}
	if r.Unadopted && f.Revision == 0 {
		add(unadopted, "its file is from an earlier release; to get this release's defaults, run `mezzo cluster adopt`")
	}
}

// problems returns what makes the cluster unhealthy.
func (f *fileStatus) problems() (lines []string) {
	switch {
	case f == nil || f.Rollout == nil:
	case f.Rollout.By != "":
		lines = append(lines, fmt.Sprintf("%s is rolling out revision %d of the cluster's file; so far to %s",
			f.Rollout.By, f.Rollout.Revision, cli.SomeOf(f.Rollout.Machines)))
	default:
		lines = append(lines, fmt.Sprintf("the rollout of revision %d of the cluster's file is unfinished, after %s; "+
			"to finish it, run the same command again, or to undo it, `mezzo cluster rollback`", f.Rollout.Revision, cli.SomeOf(f.Rollout.Machines)))
	}
	return append(lines, f.describe(wentBack, inTrial, behind)...)
}

// describe returns the differences with some causes. Daemons that differ in the same way share a line.
func (f *fileStatus) describe(causes ...cause) (lines []string) {
	if f == nil {
		return nil
	}
	names := map[string][]string{}
	for _, d := range f.Differences {
		if slices.Contains(causes, d.Cause) {
			names[d.Detail] = append(names[d.Detail], d.Host+" ("+d.Daemon+")")
		}
	}
	for _, detail := range slices.Sorted(maps.Keys(names)) {
		slices.Sort(names[detail])
		lines = append(lines, "on "+cli.SomeOf(names[detail])+": "+detail)
	}
	return lines
}
