package web

import (
	"cmp"
	"context"
	"net/url"
	"sync"
	"time"
	"weak"

	"github.com/mezzo-cluster/mezzo/host/internal/api/web/census"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
)

// kind is a kind of view. It has either open or ask.
type kind struct {
	// open returns a function that renders a view of the cluster. Viewers with the same permissions share it. Both are
	// called within Sight.Read, and ctx ends when nobody watches any more.
	open func(ctx context.Context, s *census.Sight, params url.Values) func() parts
	// ask renders a view for one principal. It is called at the interval, and when the policies change.
	ask      func(ctx context.Context, who auth.Principal, s *master.State, params url.Values) (parts, error)
	interval time.Duration
}

// table returns the kinds of views by name.
func (u *UI) table() map[string]kind {
	return map[string]kind{
		"overview": {open: overview}, "topology": {open: openTopology}, "roles": {open: roles}, "offers": {open: offers},
		"quotas": {open: quotas}, "role": {open: roleSettings},
		"tasks": {open: tasks}, "task": {open: task},
		"agents": {open: agents}, "agent": {open: agent},
		"frameworks": {open: frameworks}, "framework": {open: framework},
		"session":  {ask: u.session, interval: time.Second},
		"denials":  {ask: u.denials, interval: time.Second},
		"shadow":   {ask: u.shadow, interval: time.Second},
		"machines": {ask: u.machines, interval: time.Second},
		"command":  {ask: u.command, interval: 30 * time.Second},
		"may":      {ask: u.may, interval: 30 * time.Second},
	}
}

// viewKey identifies a view and who may watch it: everybody with a sight, or one principal under one generation of the policies.
type viewKey struct {
	address    string
	sight      *census.Sight
	principal  string
	generation uint64
}

// sharedView is a view that is rendered once for all who watch it.
type sharedView struct {
	key      viewKey
	kind     kind
	params   url.Values
	ctx      context.Context //nolint:containedctx // lasts as long as the view, not as long as a request
	cancel   context.CancelFunc
	watchers int // guarded by sharedViews

	mu     sync.Mutex
	render func() parts
	shown  *frame
	of     weak.Pointer[census.Census] // weak, because a view can go seconds without an update
	due    time.Time
}

// A view rests after it was rendered: for restFactor times as long as that took, so that it costs at most a few percent of a
// CPU.
const (
	restFactor = 25
	maxRest    = 5 * time.Second
)

// latest returns the view's latest frame. It renders one if that is due.
func (v *sharedView) latest(ctx context.Context, who auth.Principal, c *census.Census) *frame {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.of.Value() == c || time.Now().Before(v.due) {
		return v.shown
	}
	var f *frame
	var err error
	if v.kind.ask == nil {
		err = v.key.sight.Read(v.ctx, func() { f = v.renderCluster() })
	} else {
		var p parts
		if p, err = v.kind.ask(ctx, who, c.State, v.params); ctx.Err() != nil {
			return failed(ctx.Err()) // only for this viewer
		}
		f, v.due = v.shown.next(p), time.Now().Add(v.kind.interval)
	}
	if err != nil {
		f, v.due = failed(err), time.Now().Add(time.Second)
	}
	v.shown = f
	return f
}

func (v *sharedView) renderCluster() *frame {
	began, first := time.Now(), v.render == nil
	if first {
		v.render = v.kind.open(v.ctx, v.key.sight, v.params)
	}
	f := v.shown.next(v.render())
	v.of = weak.Make(v.key.sight.Census)
	if !first {
		v.due = time.Now().Add(min(restFactor*time.Since(began), maxRest))
	}
	return f
}

// sharedViews has the views that somebody watches.
type sharedViews struct {
	mu    sync.Mutex
	views map[viewKey]*sharedView
}

func (s *sharedViews) watch(key viewKey, k kind, params url.Values) *sharedView {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.views == nil {
		s.views = map[viewKey]*sharedView{}
	}
	v := cmp.Or(s.views[key], &sharedView{key: key, kind: k, params: params})
	if v.watchers++; v.watchers == 1 {
		v.ctx, v.cancel = context.WithCancel(context.Background())
		s.views[key] = v
	}
	return v
}

// leave undoes watch. v may be nil.
func (s *sharedViews) leave(v *sharedView) {
	if v == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if v.watchers--; v.watchers == 0 {
		v.cancel()
		delete(s.views, v.key)
	}
}
