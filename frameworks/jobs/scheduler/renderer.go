package scheduler

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/discovery"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/frontdoor"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/jobfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// templateRound is how often the renderer checks templates and their endpoints for changes.
	templateRound = 200 * time.Millisecond
	// Templates are rendered once their endpoints have been stable for settleTime, but never wait longer than maxSettleTime.
	// maxSettleTime is less than the default update.drain, so that a load balancer drops an instance before it's killed.
	settleTime    = time.Second
	maxSettleTime = 3 * time.Second
	// renderRest limits a renderer's CPU use: after each pass, it sleeps at least this many times as long as the pass took.
	renderRest = 4
	// maxRendered limits the total size of a team's rendered templates, in bytes.
	maxRendered = 64 << 20
)

// renderer evaluates a team's templates when their endpoints change. It runs outside the session's loop, and reads the stored state.
type renderer struct {
	doors   *Doors
	masters *masterList
	watched map[revision]*watch
	// The remaining fields are reset for each pass.
	state    *job.State
	services map[serviceKey]*service
	routes   *frontdoor.Table
	// addresses holds the masters' addresses, or nil.
	addresses []string
	// exporters holds the addresses of the front doors' metrics. Only the monitoring team has them.
	exporters []string
	room      int
}

type revision struct {
	job    string
	number int
}

// watch tracks changes to a revision's endpoints by comparing two hashes: the one that was last rendered, and the one last seen.
type watch struct {
	rendered, seen string
	// first and last are the times of the oldest and newest changes that haven't been rendered yet.
	first, last time.Time
}

// due records the endpoints' current hash, and reports whether it's time to render the templates.
func (w *watch) due(tag string, now time.Time) bool {
	if w.seen == w.rendered {
		w.first = now
	}
	if tag != w.seen {
		w.seen, w.last = tag, now
	}
	return tag != w.rendered && (now.Sub(w.last) >= settleTime || now.Sub(w.first) >= maxSettleTime)
}

type serviceKey struct {
	job  string
	view discovery.View
}

type service struct {
	endpoints []jobfile.Endpoint
	exists    bool
	tag       []byte
}

func (s *session) render(ctx context.Context) error {
	r := &renderer{doors: s.team.Doors, masters: &s.masters}
	for {
		began := time.Now()
		if s.team.Name == team.Monitoring {
			r.exporters = frontdoor.Exporters(s.team.Store.States())
		}
		results := r.pass(ctx, s.team.State(), began)
		rest := max(templateRound, renderRest*time.Since(began))
		if len(results) > 0 { // store the results now, because the next pass must see them
			if _, err := ask(ctx, s.team, func(c *core.Core) (none struct{}, _ error) {
				for v, files := range results {
					c.Rendered(v, files)
				}
				return none, nil
			}); err != nil {
				return err
			}
		}
		if err := backoff.Sleep(ctx, rest); err != nil {
			return err
		}
	}
}

// pass renders the templates that are due. It stops early if the results grow too large, because the core stores them in one step.
func (r *renderer) pass(ctx context.Context, state *job.State, now time.Time) map[*job.Version][]job.RenderedFile {
	const mostBytes, mostTime = 1 << 20, 200 * time.Millisecond
	results, jobs, size, began := map[*job.Version][]job.RenderedFile{}, state.Jobs(), 0, time.Now()
	known := r.watched
	r.watched, r.state, r.services, r.room = map[revision]*watch{}, state, map[serviceKey]*service{}, maxRendered
	r.addresses = r.masters.known()
	defer func() { r.state, r.services, r.routes = nil, nil, nil }()
	for _, j := range jobs {
		for _, stored := range j.Renderings {
			r.room -= stored.Size()
		}
	}
	for _, j := range jobs {
		for _, v := range templating(state, j) {
			key, stored := revision{j.Name, v.Revision}, j.Rendering(v.Revision)
			w := known[key]
			if w == nil {
				w = &watch{}
			}
			r.watched[key] = w
			if stored != nil && !w.due(r.tag(v, stored.Files), now) || size >= mostBytes || time.Since(began) >= mostTime {
				continue
			}
			results[v] = r.evaluate(ctx, v, stored)
			w.rendered = r.tag(v, results[v])
			w.seen, size = w.rendered, size+(&job.Rendering{Files: results[v]}).Size()
		}
	}
	return results
}

// templating is like Job.Templating, but it avoids copying the job's instances if the job has no templates.
func templating(state *job.State, j *job.Job) []*job.Version {
	if len(j.Renderings)+len(j.Current().Spec.Task.Templates()) == 0 && (j.Version(j.Stable) == nil || len(j.Version(j.Stable).Spec.Task.Templates()) == 0) {
		return nil
	}
	return j.Templating(state.Instances(j.Name))
}

func (r *renderer) service(name string, view discovery.View) *service {
	key := serviceKey{name, view}
	if r.services[key] == nil {
		endpoints, instances, exists := discovery.ByIndex(r.state, name, view)
		s, hash := &service{exists: exists}, sha256.New()
		fmt.Fprintln(hash, exists)
		for n, e := range endpoints {
			s.endpoints = append(s.endpoints, jobfile.Endpoint{Instance: e.Instance, Address: e.Address, Index: instances[n].Index, Ports: e.Ports})
			fmt.Fprintln(hash, e.Instance, e.Address, instances[n].Index)
		}
		s.tag, r.services[key] = hash.Sum(nil), s
	}
	return r.services[key]
}

// masterAddresses returns the masters' addresses, which stay the same during a pass. The first call makes watchMasters start polling.
func (r *renderer) masterAddresses() []string {
	r.masters.wanted.Store(true)
	return r.addresses
}

// table returns the front door's routes, which stay the same during a pass.
func (r *renderer) table() *frontdoor.Table {
	if r.routes == nil {
		r.routes = r.doors.current()
	}
	return r.routes
}

// tag returns a hash of what a version's templates read: the endpoints and other addresses, or a front door's routes.
func (r *renderer) tag(v *job.Version, files []job.RenderedFile) string {
	if v.Spec.Task.FrontDoor != nil {
		return string(r.table().Tag)
	}
	hash := sha256.New()
	fmt.Fprintln(hash, r.addresses, r.exporters)
	for _, f := range files {
		for _, name := range f.Jobs {
			hash.Write(r.service(name, discovery.ViewOf(&v.Spec.Task)).tag)
		}
	}
	return string(hash.Sum(nil))
}

// evaluate renders a version's templates, given the previous rendering or nil. If ctx ends, the result is incomplete.
// That result is never saved, because the caller saves through ask(ctx, ...), which does nothing once ctx has ended.
func (r *renderer) evaluate(ctx context.Context, v *job.Version, stored *job.Rendering) (files []job.RenderedFile) {
	if door := v.Spec.Task.FrontDoor; door != nil {
		return r.doorFiles(door)
	}
	room := job.MaxSize
	for n, template := range v.Spec.Task.Templates() {
		if ctx.Err() != nil {
			break
		}
		f, had := r.evaluateFile(template, discovery.ViewOf(&v.Spec.Task)), 0
		if stored != nil {
			had = len(stored.Files[n].Content)
		}
		if len(f.Content) > room {
			f.Content, f.Problem = "", fmt.Sprintf("%.200s: the job's templates make more than %d KiB", f.Path, job.MaxSize>>10)
		} else if len(f.Content)-had > max(0, r.room) {
			f.Content, f.Problem = "", fmt.Sprintf("%.200s: the team's templates make more than %d MiB", f.Path, maxRendered>>20)
		}
		if f.Problem == "" {
			had, r.room = len(f.Content), r.room+had-len(f.Content)
		}
		files, room = append(files, f), room-had
	}
	return files
}

// doorFiles returns a front door's files. It doesn't check their size, because the route table already limits it.
func (r *renderer) doorFiles(door *job.FrontDoor) (files []job.RenderedFile) {
	for _, f := range door.Files() {
		files = append(files, job.RenderedFile{Path: f.Path, Content: r.table().File(door, f.Path)})
	}
	return files
}

func (r *renderer) evaluateFile(template job.File, view discovery.View) job.RenderedFile {
	f := job.RenderedFile{Path: template.Path}
	t, err := jobfile.ParseTemplate(f.Path, template.Content)
	if err == nil {
		f.Jobs, t.Masters, t.FrontDoors = t.Jobs, r.masterAddresses, r.exporters
		f.Content, err = t.Render(func(name string) []jobfile.Endpoint { return r.service(name, view).endpoints })
	}
	if err != nil {
		f.Problem = err.Error()
	}
	for _, name := range f.Jobs {
		if !r.service(name, view).exists {
			f.Missing = name
		}
	}
	return f
}
