// Package policydiff implements `mezzo policy diff`, which shows what new policies would change. It asks an authorizer to replay decision
// logs and the launches of running tasks and stored jobs, and then groups the differences. It doesn't evaluate policies itself, and
// must not import OPA.
package policydiff

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/api/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// The authorizer is called once this many entries or bytes are waiting.
const (
	batchEntries = 2000
	batchBytes   = 2 << 20
)

// maxBroken is how many broken lines a report lists. If the user passes the wrong file, there could be millions.
const maxBroken = 1000

// Report is the output of `mezzo policy diff -o json`.
type Report struct {
	// Revision is the revision of the new policies.
	Revision  string  `json:"revision"`
	Decisions Changes `json:"decisions"`
	Tasks     Changes `json:"tasks"`
	// TasksError says why some or all running tasks weren't audited.
	TasksError string  `json:"tasks_error,omitempty"`
	Jobs       Changes `json:"jobs"`
	// JobsError says why some or all stored jobs weren't audited.
	JobsError   string `json:"jobs_error,omitempty"`
	BrokenCount int    `json:"broken_count"`
	Broken      []Line `json:"broken"`
}

// Changes counts decisions, tasks or jobs by how the new policies would affect them.
type Changes struct {
	Total     int `json:"total"`
	Unchanged int `json:"unchanged"`
	Denied    int `json:"newly_denied"`
	Allowed   int `json:"newly_allowed"`
	Uncertain int `json:"uncertain"`
	// Groups are sorted by their count, largest first.
	Groups []*Group `json:"groups"`

	byKey map[authorizer.Difference]*Group
}

// Group counts the differences that have the same change, principal, action and reason.
type Group struct {
	Change    string  `json:"change"`
	Principal string  `json:"principal"`
	Action    string  `json:"action"`
	Reason    string  `json:"reason"`
	Count     int     `json:"count"`
	Example   Example `json:"example"`
	// Jobs names all members of a group of jobs. Its Principal is their team.
	Jobs []string `json:"jobs,omitempty"`
}

// Example is the first member of a Group.
type Example struct {
	Object string `json:"object"`
	// From is FILE:LINE, or the framework of a task.
	From  string          `json:"from,omitempty"`
	Entry json.RawMessage `json:"entry,omitempty"`
}

// Line is a broken line of a log.
type Line struct {
	File    string `json:"file"`
	Line    int    `json:"line"`
	Problem string `json:"problem"`
}

// Diff builds a Report. After an error from the authorizer, all methods return that error.
type Diff struct {
	replayer authorizer.Replayer
	paths    []string
	// current replays the policies in force, which are at currentPaths. It can be nil.
	current      authorizer.Replayer
	currentPaths []string
	report       Report
	err          error
	// entries are queued for the next call to the authorizer. The callbacks in d.waiting get the results for these entries.
	entries [][]byte
	size    int
	waiting []func(found, already []authorizer.Difference)
	// finishCall waits for the latest call to the authorizer, and passes the results to that call's callbacks.
	finishCall func()
	last       Line // the last broken line
}

// New returns a Diff for the policies at paths, or an error if they don't compile.
func New(ctx context.Context, r authorizer.Replayer, paths []string) (*Diff, error) {
	d := &Diff{replayer: r, paths: paths, report: Report{Broken: []Line{}}, finishCall: func() {}}
	d.flush(ctx)
	d.finishCall()
	return d, d.err
}

// Revision returns the revision of the new policies.
func (d *Diff) Revision() string { return d.report.Revision }

// Since names the policies that are in force. What they deny or allow already doesn't count as a change.
func (d *Diff) Since(current authorizer.Replayer, paths []string) {
	d.current, d.currentPaths = current, paths
}

// ask queues entries for the authorizer. The callback later gets one Difference per entry for the new policies, and one for
// those in force. Callbacks run in the order of the calls to ask.
func (d *Diff) ask(ctx context.Context, then func(found, already []authorizer.Difference), entries ...[]byte) {
	first, end := len(d.entries), len(d.entries)+len(entries)
	d.waiting = append(d.waiting, func(found, already []authorizer.Difference) { then(found[first:end], already[first:end]) })
	for _, e := range entries {
		d.entries, d.size = append(d.entries, e), d.size+len(e)
	}
	if max(len(d.entries), len(d.waiting)) >= batchEntries || d.size >= batchBytes {
		d.flush(ctx)
	}
}

// flush sends the queued entries to the authorizer. It starts this call before waiting for the previous one, to keep the authorizer busy.
func (d *Diff) flush(ctx context.Context) {
	request, waiting := authorizer.ReplayRequest{Paths: d.paths, Entries: d.entries}, d.waiting
	if d.entries, d.size, d.waiting = nil, 0, nil; d.err != nil {
		return
	}
	var r authorizer.ReplayReport
	already := authorizer.ReplayReport{Differences: make([]authorizer.Difference, len(request.Entries))}
	done := make(chan error, 1)
	go func() {
		var err error
		if r, err = d.replayer.Replay(ctx, request); err == nil && d.current != nil {
			already, err = d.current.Replay(ctx, authorizer.ReplayRequest{Paths: d.currentPaths, Entries: request.Entries})
		}
		done <- err
	}()
	d.finishCall()
	d.finishCall = sync.OnceFunc(func() {
		err := <-done
		if d.report.Revision = cmp.Or(d.report.Revision, r.Revision); err == nil && r.Revision != d.report.Revision {
			err = errors.New("the new policies changed while they were compared; try again")
		}
		if d.err = cmp.Or(d.err, err); d.err == nil {
			for _, then := range waiting {
				then(r.Differences, already.Differences)
			}
		}
	})
}

// Log replays a decision log.
func (d *Diff) Log(ctx context.Context, name string, log io.Reader) error {
	return split(log, func(line int, entry []byte, problem string) {
		if entry == nil {
			d.ask(ctx, func(_, _ []authorizer.Difference) { d.broken(Line{name, line, problem}) })
			return
		}
		d.ask(ctx, func(found, already []authorizer.Difference) {
			if x := found[0]; x.Change == authorizer.Broken {
				d.broken(Line{name, line, x.Reason})
			} else if d.decidedByNew(x, entry) {
				d.report.Decisions.add(authorizer.Difference{})
			} else if g, isNew := d.report.Decisions.add(beyond(x, already[0])); isNew {
				g.Example.From, g.Example.Entry = fmt.Sprintf("%s:%d", name, line), entry
			}
		}, entry)
	}, func() error { return cmp.Or(d.err, ctx.Err()) })
}

// decidedByNew reports whether an entry with a difference was decided by the new policies themselves. The difference then has another
// cause, such as a change of teams.
func (d *Diff) decidedByNew(x authorizer.Difference, entry []byte) bool {
	var e struct {
		Revision string `json:"revision"`
	}
	return isCertain(x) && json.Unmarshal(entry, &e) == nil && e.Revision == d.report.Revision
}

func isCertain(x authorizer.Difference) bool {
	return x.Change == authorizer.NewlyDenied || x.Change == authorizer.NewlyAllowed
}

// beyond returns x, or no difference if the policies in force make the same change already.
func beyond(x, already authorizer.Difference) authorizer.Difference {
	if isCertain(x) && x.Change == already.Change {
		return authorizer.Difference{}
	}
	return x
}

func (d *Diff) broken(l Line) {
	if l.File == d.last.File && l.Line == d.last.Line {
		return
	}
	d.last = l
	if d.report.BrokenCount++; d.report.BrokenCount <= maxBroken {
		d.report.Broken = append(d.report.Broken, l)
	}
}

// Tasks audits the running tasks. The callback must fetch scheduler.LaunchesPath from the master. Errors go into Report.TasksError.
func (d *Diff) Tasks(ctx context.Context, open func() (io.ReadCloser, error)) {
	body, err := open()
	if err == nil {
		defer body.Close()
		for lines := json.NewDecoder(body); err == nil && d.err == nil; {
			var l scheduler.Launch
			if err = lines.Decode(&l); err == nil {
				d.launch(ctx, l)
			}
		}
	}
	if err != nil && err != io.EOF { //nolint:errorlint // a wrapped io.EOF means that the connection was lost
		d.report.TasksError = err.Error()
	}
}

func (d *Diff) launch(ctx context.Context, l scheduler.Launch) {
	d.askAbout(ctx, l, func(x authorizer.Difference, index int) {
		if g, isNew := d.report.Tasks.add(x); isNew && index >= 0 {
			g.Example = Example{Object: "task " + l.Task, From: "framework " + l.Framework, Entry: l.Entries[index]}
		}
	})
}

// askAbout queues a launch. The callback later gets its verdict, which is no difference if the launch is denied already.
func (d *Diff) askAbout(ctx context.Context, l scheduler.Launch, then func(x authorizer.Difference, index int)) {
	entries := make([][]byte, len(l.Entries))
	for i, e := range l.Entries {
		entries[i] = e
	}
	d.ask(ctx, func(found, already []authorizer.Difference) {
		x, index := verdict(l.Ways, found)
		before, _ := verdict(l.Ways, already)
		then(beyond(x, before), index)
	}, entries...)
}

// bestToWorst orders the values of Difference.Change for a launch.
var bestToWorst = []string{"", authorizer.Uncertain, authorizer.Broken, authorizer.NewlyDenied}

// verdict returns the difference that decides whether a task could launch, and its index in found. Each element of ways is one
// trust level, given as indexes into found. A launch needs to pass at only one level. So verdict takes the worst difference at
// each level, and returns the best of those. In a tie, the shortest reason wins, because it lists the fewest things to fix.
func verdict(ways [][]int, found []authorizer.Difference) (authorizer.Difference, int) {
	compare := func(a, b int) int {
		byChange := slices.Index(bestToWorst, found[a].Change) - slices.Index(bestToWorst, found[b].Change)
		return cmp.Or(byChange, len(found[a].Reason)-len(found[b].Reason))
	}
	var worst []int
	for _, way := range ways {
		if len(way) > 0 && slices.Min(way) >= 0 && slices.Max(way) < len(found) {
			worst = append(worst, slices.MaxFunc(way, compare))
		}
	}
	if len(worst) == 0 {
		return authorizer.Difference{Change: authorizer.Uncertain, Action: string(authorizer.RunTask), Reason: "you may not see the task"}, -1
	}
	best := slices.MinFunc(worst, compare)
	return found[best], best
}

// add counts a difference. It returns the difference's group, which is nil if nothing changes.
func (c *Changes) add(x authorizer.Difference) (_ *Group, isNew bool) {
	switch c.Total++; x.Change {
	case "":
		c.Unchanged++
		return nil, false
	case authorizer.NewlyDenied:
		c.Denied++
	case authorizer.NewlyAllowed:
		c.Allowed++
	default:
		c.Uncertain, x.Change = c.Uncertain+1, authorizer.Uncertain
	}
	g := &Group{Change: x.Change, Principal: x.Principal, Action: x.Action, Reason: x.Reason, Count: 1, Example: Example{Object: x.Object}}
	if x.Object = ""; c.byKey[x] != nil {
		c.byKey[x].Count++
		return c.byKey[x], false
	}
	if c.byKey == nil {
		c.byKey = map[authorizer.Difference]*Group{}
	}
	c.byKey[x], c.Groups = g, append(c.Groups, g)
	return g, true
}

// Finish returns the report.
func (d *Diff) Finish(ctx context.Context) (Report, error) {
	d.flush(ctx)
	d.finishCall()
	for _, c := range []*Changes{&d.report.Decisions, &d.report.Tasks, &d.report.Jobs} {
		c.Groups = append([]*Group{}, c.Groups...)
		slices.SortStableFunc(c.Groups, func(a, b *Group) int { return b.Count - a.Count })
	}
	return d.report, d.err
}
