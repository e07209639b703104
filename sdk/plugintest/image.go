package plugintest

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/isolatorconv"
	isolatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/isolator/v1"
)

// pullMemory is how much memory a pull may use.
const pullMemory = 256 << 20

// checkImages tests an image's lifecycle. It deletes the image from the registry after the first pull, so later calls must use the store.
func checkImages(p *ablePlugin) {
	p.needsRoot()
	b := p.bench
	c, next := p.plan("cat /file"), rand.Text()
	if _, err := p.prepareImage(c.GetId(), pullMemory); status.Code(err) != codes.Unavailable {
		b.fatalf("PrepareImage before OpenImages returns %v, want UNAVAILABLE", err)
	}
	settings := isolator.ImageSettings{
		Folder: b.dataDir(), Registry: b.dataDir(), FetchPath: b.fetchPath(), DownloadAttempts: 1, MaxSize: 1 << 20, MaxFiles: 100, StallTimeout: b.Timeout,
	}
	archive := filepath.Join(settings.Registry, "kit:1.tar")
	p.must("make an image", os.WriteFile(archive, savedImage(), 0o600))
	p.openImages(settings)
	if _, err := p.prepareImage(c.GetId(), 0); status.Code(err) != codes.NotFound {
		b.fatalf("PrepareImage without memory for a pull returns %v, want NOT_FOUND", err)
	}
	found, err := p.prepareImage(c.GetId(), pullMemory)
	if p.must("PrepareImage", err); !slices.Equal(found.GetImage().GetEnv(), []string{"KIT=image"}) {
		b.fatalf("PrepareImage returns %v, want an image with the variable KIT=image", found)
	}
	p.must("remove the image from the registry", os.Remove(archive))

	p.restart()
	p.openImages(settings, c.GetId())
	p.pruneImages()
	p.inImage(c).request.Plan.Rootfs = []*isolatorv1.Mount{found.GetMount()}
	p.prints(p.run(c), "pulled\n")
	p.forget(c)
	p.containers = nil
	_, err = p.prepareImage(next, pullMemory)
	p.must("PrepareImage for an image that a container uses", err)

	for _, id := range []string{c.GetId(), next, next} {
		ctx, cancel := b.call()
		_, err := p.runtime.ReleaseImages(ctx, &isolatorv1.ReleaseImagesRequest{OperationId: rand.Text(), Container: id})
		cancel()
		p.must("ReleaseImages", err)
	}
	p.pruneImages()
	if _, err := p.prepareImage(next, pullMemory); err == nil {
		b.errorf("the store still has an image after ReleaseImages and PruneImages")
	}
}

// fetchPath looks for mezzo-fetch beside the plugin, beside this program, and in PATH.
func (b *bench) fetchPath() string {
	const name = "mezzo-fetch"
	self, _ := os.Executable() // on error, the other locations are still searched
	for _, file := range []string{filepath.Join(filepath.Dir(b.Binary), name), filepath.Join(filepath.Dir(self), name), name} {
		if path, err := exec.LookPath(file); err == nil {
			if path, err = filepath.Abs(path); err == nil {
				return path
			}
		}
	}
	b.skip("this check needs " + name + " beside the plugin or in PATH")
	return ""
}

// savedImage returns the image kit:1, as docker save writes it.
func savedImage() []byte {
	layer := tarOf(map[string]string{"file": "pulled\n"})
	return tarOf(map[string]string{
		"manifest.json": `[{"Config": "config.json", "RepoTags": ["kit:1"], "Layers": ["layer.tar"]}]`,
		"layer.tar":     string(layer),
		"config.json": fmt.Sprintf(`{"os": "linux", "architecture": %q, "config": {"Env": ["KIT=image"]}, "rootfs": {"type": "layers", "diff_ids": ["sha256:%x"]}}`,
			runtime.GOARCH, sha256.Sum256(layer)),
	})
}

func tarOf(files map[string]string) []byte {
	var archive bytes.Buffer // writing to it can't fail
	w := tar.NewWriter(&archive)
	for name, text := range files {
		_ = w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(text))})
		_, _ = io.WriteString(w, text)
	}
	_ = w.Close()
	return archive.Bytes()
}

// openImages opens the image store, which stays open until the plugin exits or the check ends.
func (p *ablePlugin) openImages(settings isolator.ImageSettings, containers ...string) {
	ctx, cancel := context.WithCancel(p.bench.ctx)
	p.bench.onEnd(cancel)
	late, inTime := p.bench.call()
	defer inTime()
	defer context.AfterFunc(late, cancel)()
	r := isolator.OpenImagesRequest{Instance: p.instance, Settings: settings, Containers: containers}
	stream, err := p.runtime.OpenImages(ctx, isolatorconv.OpenImagesRequestToProto(r))
	if err == nil {
		_, err = stream.Recv()
	}
	p.must("OpenImages", err)
}

// prepareImage asks for kit:1 as a container's root filesystem.
func (p *ablePlugin) prepareImage(container string, memory int64) (*isolatorv1.PreparedImage, error) {
	ctx, cancel := p.bench.call()
	defer cancel()
	stream, err := p.runtime.PrepareImage(ctx, &isolatorv1.PrepareImageRequest{Container: container, Destination: "/", Name: "kit:1", Memory: memory})
	var response *isolatorv1.PrepareImageResponse
	for err == nil && response.GetImage() == nil { // skip progress messages
		response, err = stream.Recv()
	}
	if errors.Is(err, io.EOF) {
		p.bench.fatalf("PrepareImage ends without an image or an error")
	}
	return response.GetImage(), err
}

func (p *ablePlugin) pruneImages() {
	ctx, cancel := p.bench.call()
	defer cancel()
	stream, err := p.runtime.PruneImages(ctx, &isolatorv1.PruneImagesRequest{})
	if err == nil {
		_, err = stream.Recv()
	}
	p.must("PruneImages", err)
}
