//go:build linux || windows

// Package pull fetches images from registries, archives and OCI layouts, and unpacks their layers into the agent's store. It
// runs in mezzo-fetch: what strangers send is read by a process that has little memory and ends with the pull.
package pull

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/platforms"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/internal/image"
	"github.com/mezzo-cluster/mezzo/internal/image/unpack"
	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
)

// Pull makes sure that all layers of an image are in the store, and passes the image to deliver. The layers may be removed as soon
// as deliver has returned, unless the store needs them. report gets lines for people.
func Pull(ctx context.Context, job image.Job, report func(string), deliver func(*image.Image) error) error {
	began := time.Now()
	brief := func(line string) { report(display.Excerpt(line, 1024)) } // a task or a server may have written part of it
	p := &puller{job: job, report: brief, room: unpack.NewRoom(job.Sources.MaxBytes, job.Sources.MaxFiles)}
	defer p.release()
	if err := p.holdStaging(); err != nil {
		return err
	}
	done := make(chan struct{})
	defer close(done)
	go p.progress(done)
	pull := p.image
	if job.Appc != nil {
		pull = p.appc
	}
	out, err := pull(ctx)
	if err != nil {
		return err
	}
	p.report(fmt.Sprintf("Image %s is ready (%s, %s downloaded in %.1f s)", job.Name, out.Digest, megabytes(p.downloaded.Load()), time.Since(began).Seconds()))
	return deliver(out)
}

// image pulls an image of Docker or OCI.
func (p *puller) image(ctx context.Context) (*image.Image, error) {
	p.describing.Store(true)
	found, untagged, err := p.findPinned(ctx)
	if err != nil {
		return nil, err
	}
	if p.job.LookUp {
		return &image.Image{Name: p.job.Name, Digest: found.digest, Index: found.index.digest}, nil
	}
	out, err := describe(p.job.Name, found)
	if err != nil {
		return nil, err
	}
	p.describing.Store(false)
	out.Index, out.Untagged = found.index.digest, untagged
	if p.job.Digest != "" {
		if out.Digest != p.job.Digest { // folders have only tags
			return nil, fmt.Errorf("%s has another image with that name by now", found.origin)
		}
		return out, nil
	}
	missing := p.missing(found, out.Layers)
	if len(missing) > 0 {
		p.total.Store(found.size(missing))
		p.report(fmt.Sprintf("Pulling image %s from %s: %d of %d layers%s", p.job.Name, found.origin, len(missing), len(out.Layers), p.ofTotal(", ")))
	}
	return out, p.layers(ctx, found, missing)
}

// source is an image that was found.
type source struct {
	v1.Image
	origin     string // the registry, archive or folder that it's from
	repository string // where it is there: whoever can read one image in a repository can read all
	digest     string
	index      indexDigests
	remote     bool
	layers     sync.Map // the results of layer, by digest
}

// missing returns the layers that have to be fetched.
func (p *puller) missing(found *source, layers []string) []string {
	const atOnce = 10 // questions to the registry
	usable := make([]bool, len(layers))
	var group errgroup.Group
	group.SetLimit(atOnce)
	for i, digest := range layers {
		group.Go(func() error {
			usable[i] = p.use(found, digest)
			return nil
		})
	}
	_ = group.Wait() // nothing fails
	var missing []string
	for i, digest := range layers {
		if !usable[i] {
			missing = append(missing, digest)
		}
	}
	return missing
}

// size returns how many bytes have to be downloaded for layers.
func (s *source) size(layers []string) int64 {
	var total int64
	for _, digest := range layers {
		if !s.remote {
			continue
		}
		if l, err := s.layer(digest); err == nil {
			if size, err := l.Size(); err == nil {
				total += size
			}
		}
	}
	return total
}

func (p *puller) ofTotal(before string) string {
	total := p.total.Load()
	if total == 0 {
		return ""
	}
	return before + megabytes(total)
}

// describe checks that the image fits this machine, and returns its description.
func describe(name string, found *source) (*image.Image, error) {
	c, err := found.ConfigFile()
	if err != nil {
		return nil, fmt.Errorf("read the image's configuration from %s: %w", found.origin, err)
	}
	if !sameArchitecture(platforms.DefaultSpec(), &v1.Platform{OS: cmp.Or(c.OS, runtime.GOOS), Architecture: cmp.Or(c.Architecture, runtime.GOARCH)}) {
		return nil, fmt.Errorf("the image is for %s/%s, and this agent is %s/%s", c.OS, c.Architecture, runtime.GOOS, runtime.GOARCH)
	}
	if c.RootFS.Type != "" && c.RootFS.Type != "layers" || len(c.RootFS.DiffIDs) == 0 {
		return nil, errors.New("it has no layers, so it is not the image of a container")
	}
	const mostLayers = 500
	if n := len(c.RootFS.DiffIDs); n > mostLayers {
		return nil, fmt.Errorf("it has %d layers, and at most %d are allowed", n, mostLayers)
	}
	manifest, err := found.Manifest()
	if err != nil {
		return nil, fmt.Errorf("read the image's manifest from %s: %w", found.origin, err)
	}
	for _, l := range manifest.Layers {
		if err := checkLayer(l); err != nil {
			return nil, err
		}
	}
	out := &image.Image{
		Name: name, Digest: found.digest, User: c.Config.User, Env: c.Config.Env, Entrypoint: c.Config.Entrypoint,
		Cmd: c.Config.Cmd, WorkingDir: c.Config.WorkingDir, Labels: c.Config.Labels, OSVersion: c.OSVersion,
	}
	out.Volumes = slices.Sorted(maps.Keys(c.Config.Volumes))
	out.StopSignal, out.HealthCheck, out.ArgsEscaped = c.Config.StopSignal, healthCheck(&c.Config), c.Config.ArgsEscaped
	if err := out.CheckSize(); err != nil {
		return nil, err
	}
	for _, id := range c.RootFS.DiffIDs {
		out.Layers = append(out.Layers, id.String())
	}
	if runtime.GOOS != "windows" { // where a layer only makes sense on top of all those before it
		out.Layers = withoutRepeats(out.Layers)
	}
	return out, nil
}

// checkLayer returns an error if a layer would come from outside the registry, or if the manifest embeds data that doesn't match the digest.
func checkLayer(l v1.Descriptor) error {
	if len(l.URLs) > 0 { // only images for Windows had those
		return fmt.Errorf("its layer %s is to be downloaded from %.200s, and not from the registry", l.Digest, l.URLs[0])
	}
	if l.Data == nil {
		return nil
	}
	// The library would check the data only after it's unpacked. Pulls of the real layer would have to wait for that.
	if digest, _, err := v1.SHA256(bytes.NewReader(l.Data)); err != nil || digest != l.Digest {
		return fmt.Errorf("the data in its manifest doesn't match the digest of layer %s", l.Digest)
	}
	return nil
}

// layersAtOnce returns how many layers to fetch at a time. Each zstd layer needs memory for its own window, so those are fetched one by one
// unless the job has the maximum limit.
func (p *puller) layersAtOnce(found *source) int {
	m, err := found.Manifest()
	zstd := err != nil || slices.ContainsFunc(m.Layers, func(l v1.Descriptor) bool { return strings.HasSuffix(string(l.MediaType), "zstd") })
	if zstd && p.job.Memory.Bytes() < memory.Max.Bytes() {
		return 1
	}
	return 3
}

// layers fetches layers, several at a time.
func (p *puller) layers(ctx context.Context, found *source, missing []string) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(p.layersAtOnce(found))
	for _, digest := range missing {
		group.Go(func() error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if err := p.layer(found, digest); err != nil {
				return fmt.Errorf("layer %s: %w", digest, err)
			}
			return nil
		})
	}
	return group.Wait()
}

// progress reports now and then how much has been downloaded.
func (p *puller) progress(done <-chan struct{}) {
	const interval = 5 * time.Second
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			p.report(fmt.Sprintf("Pulling image %s: %s%s downloaded", p.job.Name, megabytes(p.downloaded.Load()), p.ofTotal(" of ")))
		case <-done:
			return
		}
	}
}

func megabytes(n int64) string { return fmt.Sprintf("%.1f MB", float64(n)/1e6) }
