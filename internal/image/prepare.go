package image

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"runtime"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

var errNeedsDownload = sdk.Errorf(sdk.NotFound, "the image has to be pulled or copied")

func (s *session) prepare(ctx context.Context, r isolator.PrepareImageRequest, progress func(string)) (p isolator.PreparedImage, err error) {
	want := Request{
		Name: r.Name, Appc: (*Appc)(r.Appc), DockerConfig: string(r.DockerConfig), Refresh: r.Refresh, Memory: memory.Limit(r.Memory),
		Brief: r.Destination != "/", // only the root image needs its configuration; decoding many large ones would delay other launches
		Pin:   r.Digest, ByDigest: r.ByDigest, LookUp: r.LookUp,
	}
	i, err := s.find(ctx, r.Container, want, progress)
	if err != nil {
		return p, err
	}
	p.Layers, p.Image = i.Layers, isolator.Image{Name: i.Name, Digest: i.Digest}
	if p.Index = i.Index; r.Digest != "" && r.Digest != i.Digest {
		p.Index = r.Digest
	}
	if r.LookUp {
		p.Mount.Destination = r.Destination
		return p, nil
	}
	copyLayers := func(job CopyJob) error {
		if job.Memory = want.Memory; job.Memory == 0 {
			return errNeedsDownload
		}
		return s.fetcher.copy(ctx, job)
	}
	mount := s.Mount
	if r.UserNamespace {
		mount = s.MountMapped
	}
	err = s.withRoom(ctx, func() (err error) {
		p.Mount, err = mount(r.Container, r.Destination, i, copyLayers)
		return err
	})
	// The image was copied because the kernel doesn't support overlays on ID-mapped mounts. The operator didn't choose
	// copying, so the copy counts as the container's disk use.
	if err == nil && r.UserNamespace && s.mapped.missing() {
		p.Copies = []string{p.Mount.Source}
	}
	if err != nil || want.Brief {
		return p, err
	}
	p.Image = isolator.Image{
		Name: i.Name, Digest: i.Digest, User: i.User, Env: i.Env, Entrypoint: i.Entrypoint, Cmd: i.Cmd, WorkingDir: i.WorkingDir, Labels: i.Labels,
		ArgsEscaped: i.ArgsEscaped,
	}
	p.Volumes, p.StopSignal, p.HealthCheck = i.Volumes, i.StopSignal, (*isolator.ImageCheck)(i.HealthCheck)
	if runtime.GOOS != "windows" {
		s.addUsers(&p, i)
	}
	return p, nil
}

// find returns an image for a container, and pulls it if necessary.
func (s *session) find(ctx context.Context, container string, want Request, progress func(string)) (*Image, error) {
	cached := s.Cached(container, want)
	if cached != nil {
		var needed bool
		if want, needed = s.Renewal(want, cached); !needed {
			return cached, nil
		}
	}
	switch {
	case want.Memory == 0:
		return nil, errNeedsDownload
	case cached == nil:
		return s.Pull(ctx, container, want, progress)
	}
	const patience = 30 * time.Second // short, because the container can start with the cached image instead
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	found, err := s.Pull(limited, container, want, progress)
	if err == nil || ctx.Err() != nil {
		return found, err
	}
	s.Postpone(want)
	lost := "STOPSIGNAL, HEALTHCHECK and VOLUME"
	if runtime.GOOS == "windows" {
		lost = "ArgsEscaped (the shell form of CMD and ENTRYPOINT needs it)"
	}
	progress(fmt.Sprintf("The cached image is used without its %s, which an older agent didn't keep: %v", lost, err))
	return cached, nil
}

// addUsers copies an image's /etc/passwd and /etc/group into p. A missing file is treated as empty.
func (s *session) addUsers(p *isolator.PreparedImage, i *Image) {
	const largest = 1 << 20
	for path, text := range map[string]*[]byte{"/etc/passwd": &p.Passwd, "/etc/group": &p.Group} {
		var err error
		if *text, err = s.ReadFile(i, path, largest); err != nil && !errors.Is(err, fs.ErrNotExist) {
			p.Unreadable = err.Error()
		}
	}
}
