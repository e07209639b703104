package upload

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/internal/container/uploaduri"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// The kinds of token holders. An agent's token only allows reading one upload. A scheduler's token can also make a peer copy it.
const (
	agent     = "agent"
	scheduler = "scheduler"
)

const (
	// copyTime is how long a scheduler waits for a peer to copy an upload. The peer keeps copying as long as data flows.
	copyTime = 10 * time.Minute
	// surveyInterval is how often a scheduler asks its peers for their API URLs. sweepInterval is how often it deletes unused uploads.
	surveyInterval = 3 * time.Second
	sweepInterval  = time.Minute
)

// Group replicates uploads between this scheduler and its peers. Set its fields before first use. It's then safe for concurrent use.
type Group struct {
	*Folder

	Store *store.Store
	// Transport connects to the other schedulers. It must not have a response timeout.
	Transport http.RoundTripper
	Log       *slog.Logger

	// peers maps the Raft address of each other voter to its API URL. A scheduler that is down keeps its last known URL.
	peers   atomic.Pointer[map[string]string]
	copying singleflight.Group
	// verified holds the paths of the copies that have passed verification since the last sweep.
	verified sync.Map
}

// Run keeps track of the other schedulers' addresses, and deletes unused uploads, until ctx ends.
func (g *Group) Run(ctx context.Context) error {
	var swept time.Time
	var tags tagSnapshot
	for {
		g.survey(ctx)
		// Sweep only when caught up with a leader, because a stale state could make a used upload look unused.
		leader, _ := g.Store.Leader()
		current := leader != "" && g.Store.CaughtUp()
		if current {
			tags = g.releaseUntagged(tags)
		}
		if current && time.Since(swept) >= sweepInterval {
			swept = time.Now()
			g.Sweep(swept)
			g.verified.Clear()
		}
		if err := backoff.Sleep(ctx, surveyInterval); err != nil {
			return err
		}
	}
}

func (g *Group) survey(ctx context.Context) {
	known, peers := g.knownPeers(), map[string]string{}
	for _, m := range g.Store.Members(ctx) {
		switch {
		case m.Role == group.Unavailable && known[m.Address] != "":
			peers[m.Address] = known[m.Address]
		case (m.Role == group.Leader || m.Role == group.Follower) && m.API != "" && m.API != g.Store.API():
			peers[m.Address] = m.API
		}
	}
	g.peers.Store(&peers)
}

func (g *Group) knownPeers() map[string]string {
	if peers := g.peers.Load(); peers != nil {
		return *peers
	}
	return nil
}

// Peers returns the URLs of the other schedulers' APIs.
func (g *Group) Peers() []string { return slices.Compact(slices.Sorted(maps.Values(g.knownPeers()))) }

// link returns an upload's link, with Schedulers left empty. Its token is empty until the team has an upload key.
func (g *Group) link(holder, team, digest string) uploaduri.Link {
	l := uploaduri.Link{Team: team, Digest: digest, Holder: holder}
	owner := strings.TrimSuffix(team, imagesSuffix)
	if state, _ := g.Store.State(owner); state.UploadKey() != "" {
		mac := hmac.New(sha256.New, []byte(state.UploadKey()))
		mac.Write([]byte(holder + " " + digest + strings.TrimPrefix(team, owner))) // an upload's token isn't valid for an image
		l.Token = hex.EncodeToString(mac.Sum(nil))
	}
	return l
}

// URI returns the URI from which an agent fetches an upload. Pass the URLs at which the agent can reach this scheduler. Agents
// cache downloads by URI, so the URI must not depend on the leader. That's why it lists all schedulers in sorted order.
func (g *Group) URI(team, digest string, own []string) string {
	l := g.link(agent, team, digest)
	l.Schedulers = slices.Sorted(slices.Values(slices.Concat(own, g.Peers())))
	return l.String()
}

// Spread replicates an upload, and returns once a majority of the schedulers has it. The rest may still be copying it.
func (g *Group) Spread(ctx context.Context, team, digest string) error {
	if err := g.obtain(ctx, team, digest); err != nil {
		return err
	}
	if len(g.Peers())+1 < 2*g.Store.Majority()-1 { // some voters' URLs are unknown, so a peer may have just joined
		g.survey(ctx)
	}
	others, needed := g.Peers(), g.Store.Majority()
	results := make(chan error, len(others))
	for _, peer := range others {
		go func() {
			_, err, _ := g.copying.Do(peer+" "+g.path(team, digest), func() (any, error) { // a client's retry joins the copy in progress
				return nil, g.askToCopy(context.WithoutCancel(ctx), peer, team, digest)
			})
			results <- err
		}()
	}
	var failures []string
	for copies := 1; copies < needed; {
		if copies-1+len(failures) == len(others) {
			return fmt.Errorf("%w: %d schedulers must have the upload, but only %d could store it (%s); see `mezzo job scheduler members`",
				job.ErrUnavailable, needed, copies, strings.Join(failures, "; "))
		}
		select {
		case err := <-results:
			if err != nil {
				failures = append(failures, err.Error())
			} else {
				copies++
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func (g *Group) askToCopy(ctx context.Context, peer, team, digest string) error {
	ctx, cancel := context.WithTimeout(ctx, copyTime)
	defer cancel()
	r, err := g.link(scheduler, team, digest).Request(ctx, http.MethodPost, peer)
	if err != nil {
		return err
	}
	answer, err := g.Transport.RoundTrip(r)
	if err == nil {
		err = uploaduri.Refusal(answer)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", peer, err)
	}
	return answer.Body.Close()
}

// Has reports whether this scheduler has an intact copy of an upload. If so, the upload's grace period starts again.
func (g *Group) Has(team, digest string) bool {
	path, maxSize := g.path(team, digest), int64(anySize)
	if isImages(team) { // skip hashing large layers here, because it would take too long; they're verified when they're sent
		maxSize = maxConfig
	}
	if _, known := g.verified.Load(path); !known {
		_, err, _ := g.copying.Do("verify "+path, func() (any, error) { return nil, g.verify(team, digest, maxSize) })
		if err != nil {
			g.Log.Warn("cannot use an upload", "error", err)
			return false
		}
	}
	if !g.Keep(team, digest) {
		return false
	}
	g.verified.Store(path, true)
	return true
}

// obtain fetches an upload from a peer, unless this scheduler already has it. The transfer continues if ctx ends, so a
// retry can wait for it. The error is uploaduri.ErrMissing if every peer answered that it doesn't have the upload.
func (g *Group) obtain(ctx context.Context, team, digest string) error {
	if g.Has(team, digest) {
		return nil
	}
	result := g.copying.DoChan(g.path(team, digest), func() (any, error) {
		return nil, g.copyFromOthers(context.WithoutCancel(ctx), team, digest)
	})
	select {
	case r := <-result:
		return r.Err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (g *Group) copyFromOthers(ctx context.Context, team, digest string) error {
	sources := g.Peers()
	if leader, self := g.Store.Leader(); leader != "" && !self { // ask the leader first: it gets new uploads first
		sources = slices.Insert(slices.DeleteFunc(sources, func(peer string) bool { return peer == leader }), 0, leader)
	}
	var failures []string
	for _, peer := range sources {
		content, size, err := g.link(scheduler, team, digest).Open(ctx, g.Transport, peer)
		if err == nil {
			err = g.Put(team, digest, size, content)
			_ = content.Close() // the content was only read
		}
		if err == nil {
			return nil
		}
		if !errors.Is(err, uploaduri.ErrMissing) {
			failures = append(failures, fmt.Sprintf("%s: %v", peer, err))
		}
	}
	if len(failures) == 0 {
		return uploaduri.ErrMissing
	}
	return fmt.Errorf("%w: copy the upload from another scheduler: %s", job.ErrUnavailable, strings.Join(failures, "; "))
}
