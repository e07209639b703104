//go:build linux

package nemesis

import (
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
)

const pushesLane = "pushes of images"

// pushes is a developer who keeps pushing images. None of them runs until the game ends, so no agent has a copy by then.
type pushes struct {
	*game

	tagsMu sync.Mutex
	// unchecked has the text in each image whose push has succeeded, by the image's tag.
	unchecked map[string]string
}

func (p *pushes) start() {
	p.unchecked = map[string]string{}
	p.client(func(ctx context.Context) {
		for version := 1; version == 1 || p.pause(30*time.Second); version++ {
			from := p.now()
			p.note(pushesLane, from, p.pushVersion(ctx, version))
		}
	})
}

func (p *pushes) pushVersion(ctx context.Context, version int) error {
	tag, text := fmt.Sprint("app:", version), rand.Text()
	if err := p.members[shop].push(ctx, tag, imageOf(p.t, map[string][]byte{"/text": []byte(text)})); err != nil {
		return err
	}
	p.tagsMu.Lock()
	defer p.tagsMu.Unlock()
	p.unchecked[tag] = text
	return nil
}

// push does what `mezzo image push` does after it has read an image from a builder.
func (l *login) push(ctx context.Context, tag string, image v1.Image) error {
	ctx, cancel := context.WithTimeout(ctx, commandTime)
	defer cancel()
	digest, err := image.Digest()
	if err != nil {
		return err
	}
	connection := l.connect()
	defer connection.Close()
	client := api.NewClientAtMasters(connection, strconv.Itoa(schedulerPort), "")
	name, _, _ := strings.Cut(tag, ":")
	if _, err := client.PushImage(ctx, api.Push{Name: name, Image: image}); err != nil {
		return err
	}
	return client.TagImage(ctx, tag, digest.String())
}

func (p *pushes) judge() {}

func (p *pushes) whole(context.Context, time.Duration) error { return nil }

// finish runs each image, and compares its text with what was pushed.
func (p *pushes) finish(ctx context.Context) error {
	p.tagsMu.Lock()
	defer p.tagsMu.Unlock()
	for tag, pushed := range p.unchecked {
		got, err := p.members[shop].mezzo(ctx, "run", "--quiet", "--image", "images.mezzo/"+shop+"/"+tag, "--", "cat", "/text")
		if err != nil {
			return err
		}
		if strings.TrimSpace(got) != pushed {
			p.breach(copiesExact, "the image %s has the text %q, not %q", tag, got, pushed)
		}
		delete(p.unchecked, tag)
	}
	return p.succeeded(0, pushesLane)
}
