package image

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
	"github.com/mezzo-cluster/mezzo/internal/sys/trash"
)

// pullKey identifies a pull. Requests with the same pullKey share one.
type pullKey struct {
	image  string // the request's key
	digest string // see Request
	memory memory.Limit

	byDigest, lookUp bool
}

// pull is a pull that is going on. Everybody who needs the image waits for it. It's interrupted when nobody waits any more.
type pull struct {
	key    pullKey
	cancel context.CancelFunc
	done   chan struct{} // closed when image and err are set
	image  *Image
	err    error

	waiting map[string]bool // containers; guarded by the store's mu

	mu        sync.Mutex
	listeners map[string]func(string) // by container
	last      string
}

// Pull returns the image for a container after asking its registry for it. progress gets lines for people. A container waits for
// one image at a time.
func (s *Store) Pull(ctx context.Context, container string, r Request, progress func(string)) (*Image, error) {
	p := s.join(container, r)
	defer s.leave(container, p)
	p.listen(container, progress)
	defer p.listen(container, nil)
	select {
	case <-p.done:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if p.err != nil {
		return nil, fmt.Errorf("pull image %.256q: %w", r.Name, p.err)
	}
	return p.image, nil
}

// join returns the pull for a request, which it starts if there is none.
func (s *Store) join(container string, r Request) *pull {
	key := pullKey{r.key(), r.digest, r.Memory, r.ByDigest, r.LookUp}
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.pulls[key]
	if p == nil {
		ctx, cancel := context.WithCancel(context.Background())
		p = &pull{key: key, cancel: cancel, done: make(chan struct{}), waiting: map[string]bool{}, listeners: map[string]func(string){}}
		s.pulls[key] = p
		s.group.Go(func() { s.run(ctx, p, r) })
	}
	p.waiting[container] = true
	return p
}

// leave ends a container's wait.
func (s *Store) leave(container string, p *pull) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(p.waiting, container)
	if len(p.waiting) == 0 {
		p.cancel()
		s.forget(p)
	}
}

// forget makes the next request for the image start another pull. The caller holds mu.
func (s *Store) forget(p *pull) {
	if s.pulls[p.key] == p {
		delete(s.pulls, p.key)
	}
}

// run pulls an image and tells those who wait for it.
func (s *Store) run(ctx context.Context, p *pull, r Request) {
	log, began := s.config.Log.With("image", fmt.Sprintf("%.256s", r.Name)), time.Now()
	var tidy func()
	p.err = s.withRoom(ctx, func() (err error) {
		if tidy != nil {
			p.report("The disk was full: unused images were removed, and the pull starts again")
		}
		tidy, err = s.attempt(ctx, p, r, log)
		if IsDiskFull(err) {
			tidy()
		}
		return err
	})
	s.mu.Lock()
	s.forget(p)
	s.mu.Unlock()
	close(p.done)
	if p.err == nil && !r.LookUp { // callers log failures, because they can limit the lines of each tenant
		if s.config.Pulled != nil {
			s.config.Pulled(time.Since(began))
		}
		log.Info("image pulled", "digest", p.image.Digest)
		s.settleLater(p.image)
	}
	tidy()
	// Leave removedFolder to Watch. It can have 50,000 entries, and every pull that ends meanwhile would keep a list of them in memory.
	if err := s.empty(stagingFolder); err != nil {
		log.Warn("could not remove what a pull has left", "error", err)
	}
}

// attempt runs mezzo-fetch once. tidy removes its staging folder, which can take long.
func (s *Store) attempt(ctx context.Context, p *pull, r Request, log *slog.Logger) (tidy func(), err error) {
	staging, lock, err := NewStaging(s.config.Folder)
	if err != nil {
		return func() {}, err
	}
	tidy = sync.OnceFunc(func() {
		_ = trash.Remove(filepath.Dir(staging), staging) // if it fails, empty tries again and reports that
		_ = lock.Close()
	})
	job := Job{
		Folder: s.config.Folder, Staging: staging, Boot: s.config.Boot, Name: r.Name, Sources: s.config.Sources, Appc: r.Appc,
		DockerConfig: r.DockerConfig, Memory: r.Memory, Digest: r.digest, Pin: r.Pin, ByDigest: r.ByDigest, LookUp: r.LookUp,
	}
	job.Logins = s.logins(ctx, job)
	return tidy, s.config.Pull(ctx, job, func(line string) {
		log.Debug("pulling image", "progress", line)
		p.report(line)
	}, func(i *Image) error { return s.deliver(p, r, i) })
}

// deliver adds a pulled image to the store, and keeps it for the containers that wait for it.
func (s *Store) deliver(p *pull, r Request, i *Image) error {
	if err := i.CheckSize(); err != nil {
		return err
	}
	if r.LookUp {
		p.image = i
		return nil
	}
	if err := s.makePlace(p.key.image, i); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if cached := s.images[p.key.image]; p.key.digest != "" && (cached == nil || cached.Digest != p.key.digest) {
		return errors.New("the agent has replaced or removed it meanwhile")
	}
	if !s.complete(i) {
		return errors.New("its layers have vanished from the agent's disk")
	}
	if err := s.save(p.key.image, i); err != nil {
		return err
	}
	if r.Pin != "" && r.digest == "" && !i.Untagged {
		if err := s.retag(r, i); err != nil {
			return err
		}
	}
	p.image, s.images[p.key.image] = i, i.Brief()
	if s.delivered != nil {
		s.delivered = append(s.delivered, s.images[p.key.image])
	}
	for container := range p.waiting {
		s.use(container, p.key.image)
	}
	s.forget(p) // whoever comes now isn't among those containers
	return nil
}

// listen calls f with the last line and with those that follow, until f is nil.
func (p *pull) listen(container string, f func(string)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if f == nil {
		delete(p.listeners, container)
		return
	}
	p.listeners[container] = f
	if p.last != "" {
		f(p.last)
	}
}

func (p *pull) report(line string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = line
	for _, f := range p.listeners {
		f(line)
	}
}
