package doctor

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"debug/elf"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/client"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

const imageName = "/mezzo-doctor"

// serveImage builds an image that runs the probe. It serves the image on loopback, because agents don't require TLS there.
func serveImage(ctx context.Context) (name string, stop func() error, _ error) {
	layer, err := layerWith(program("mezzo-fetch"))
	if err != nil {
		return "", nil, fmt.Errorf("make an image: %w", err)
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, fmt.Errorf("serve an image: %w", err)
	}
	registry, digest := registryWith(layer)
	server := &http.Server{Handler: registry, ReadHeaderTimeout: patience}
	go func() { _ = server.Serve(listener) }() // if Serve fails, the pull fails too
	// Pin the digest. A job can outlive this process, and another program could then take the port and serve a different image.
	return listener.Addr().String() + imageName + "@" + digest, server.Close, nil
}

// layerWith returns a tar archive that contains the given program as /probe. The program must be statically linked.
func layerWith(path string) ([]byte, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	parsed, err := elf.NewFile(bytes.NewReader(content))
	if err != nil || slices.ContainsFunc(parsed.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP }) {
		return nil, fmt.Errorf("%s isn't a static program; build it with CGO_ENABLED=0", path)
	}
	var layer bytes.Buffer
	archive := tar.NewWriter(&layer)
	_ = archive.WriteHeader(&tar.Header{Name: "probe", Mode: 0o755, Size: int64(len(content))}) // Close repeats any error
	_, _ = archive.Write(content)
	err = archive.Close()
	return layer.Bytes(), err
}

// registryWith returns an OCI registry that serves one single-layer image, and the digest of the image's manifest.
func registryWith(layer []byte) (_ http.Handler, digest string) {
	mux := http.NewServeMux()
	serve := func(path, mediaType string, content []byte) {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", mediaType)
			_, _ = w.Write(content) // the agent reports a broken download
		})
	}
	addBlob := func(mediaType string, content []byte) (descriptor object) {
		serve("/v2"+imageName+"/blobs/"+digestOf(content), mediaType, content)
		return object{"mediaType": mediaType, "digest": digestOf(content), "size": len(content)}
	}
	files := addBlob("application/vnd.oci.image.layer.v1.tar", layer)
	config := addBlob("application/vnd.oci.image.config.v1+json", encode(object{
		"os": "linux", "architecture": runtime.GOARCH, "config": object{"Entrypoint": []string{"/probe", "probe"}},
		"rootfs": object{"type": "layers", "diff_ids": []any{files["digest"]}},
	}))
	const manifestType = "application/vnd.oci.image.manifest.v1+json"
	manifest := encode(object{"schemaVersion": 2, "mediaType": manifestType, "config": config, "layers": []object{files}})
	serve("/v2"+imageName+"/manifests/", manifestType, manifest)
	serve("/v2/{$}", "application/json", []byte("{}"))
	return mux, digestOf(manifest)
}

func digestOf(content []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(content)) }

// removeImages asks this machine's agent to remove the doctor's test images, and fails if any remain. The agent's API can only
// prune all unused images except for a given list, so removeImages puts every other stored image on that list.
func removeImages(ctx context.Context, c *client.Client, at *client.Agent, workDir string) error {
	ofTrials, others := storedImages(workDir)
	if len(ofTrials) == 0 {
		return nil
	}
	if err := pruneImages(ctx, c, at, others); err != nil {
		return fmt.Errorf("remove the image: %w", err)
	}
	if ofTrials, _ = storedImages(workDir); len(ofTrials) > 0 {
		return errors.New("the agent still uses the image")
	}
	return nil
}

func pruneImages(ctx context.Context, c *client.Client, at *client.Agent, kept []string) error {
	prune := &agent.Call_PruneImages{}
	for _, name := range kept {
		prune.ExcludedImages = append(prune.ExcludedImages, &mesos.Image{Type: mesos.Image_DOCKER.Enum(),
			Docker: &mesos.Image_Docker{Name: &name}})
	}
	return c.ChangeAgent(ctx, at, &agent.Call{Type: agent.Call_PRUNE_IMAGES.Enum(), PruneImages: prune})
}

func storedImages(workDir string) (ofTrials, others []string) {
	files, _ := filepath.Glob(filepath.Join(workDir, "images", "images", "*.json"))
	for _, file := range files {
		var image struct{ Name string }
		text, _ := os.ReadFile(file)
		switch {
		case json.Unmarshal(text, &image) != nil: // skip it: the image was probably removed after the Glob
		case strings.HasPrefix(image.Name, "127.0.0.1:") && strings.Contains(image.Name, imageName+"@"):
			ofTrials = append(ofTrials, image.Name)
		default:
			others = append(others, image.Name)
		}
	}
	return ofTrials, others
}
