// Package image keeps the images of containers on disk, and makes root filesystems from them. Layers are stored unpacked, by
// the digest of their content, and shared between images and containers. Package pull fetches them, in a process of its own.
// A runtime plugin embeds a [Service] to offer the store to the agent. The daemons link only package endpoint. This package may import the SDK's
// plain types and nss, x/sys, x/time, filepath-securejoin, docker-credential-helpers, and other packages in internal.
package image

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/image/endpoint"
	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
)

// Image is an image in the store. Name, Digest and Layers must come first, because Store.load reads only those.
type Image struct {
	Name   string `json:"name"`   // as a task gave it
	Digest string `json:"digest"` // of its manifest, or of its configuration if it came from an archive
	// Layers are the digests of its layers' content, lowest first. On Linux, none comes twice.
	Layers []string `json:"layers"`
	// Index is the digest of the index from which the image was chosen, if there was one.
	Index string `json:"index,omitempty"`
	// Untagged is set if the image was pulled by its digest, because its name meant another one.
	Untagged bool `json:"untagged,omitempty"`
	// Version is that of the description in the store; see descriptionVersion.
	Version int `json:"version,omitempty"`
	// OSVersion is the version of Windows in the image, such as 10.0.20348.2700.
	OSVersion string `json:"os_version,omitempty"`

	User       string            `json:"user,omitempty"`
	Env        []string          `json:"env,omitempty"`
	Entrypoint []string          `json:"entrypoint,omitempty"`
	Cmd        []string          `json:"cmd,omitempty"`
	WorkingDir string            `json:"working_dir,omitempty"`
	Labels     map[string]string `json:"labels,omitempty"`
	Volumes    []string          `json:"volumes,omitempty"`

	// ArgsEscaped says that on Windows, the first item of Entrypoint, or else of Cmd, is already a command line.
	ArgsEscaped bool `json:"args_escaped,omitempty"`

	StopSignal  string       `json:"stop_signal,omitempty"` // as the image spells it
	HealthCheck *HealthCheck `json:"health_check,omitempty"`
}

// HealthCheck is an image's HEALTHCHECK, with the defaults filled in.
type HealthCheck struct {
	Command     []string      `json:"command"` // never empty
	Interval    time.Duration `json:"interval"`
	Timeout     time.Duration `json:"timeout"`
	StartPeriod time.Duration `json:"start_period,omitempty"`
	Retries     uint32        `json:"retries"`
}

// Brief returns the image without its configuration, which can be large.
func (i *Image) Brief() *Image { return &Image{Name: i.Name, Digest: i.Digest, Layers: i.Layers} }

// CheckSize returns an error if an image's description is too large. The agent, isolators and the command get all of it.
func (i *Image) CheckSize() error {
	const largest, mostEntries, longestName = 256 << 10, 2000, 1024
	if len(i.Name) > longestName {
		return fmt.Errorf("its name has more than %d bytes", longestName)
	}
	if len(i.Env)+len(i.Entrypoint)+len(i.Cmd)+len(i.Labels)+len(i.Volumes) > mostEntries {
		return fmt.Errorf("its configuration has more than %d variables, arguments, volumes and labels", mostEntries)
	}
	if text, err := json.Marshal(i); err != nil || len(text) > largest {
		return fmt.Errorf("its configuration has more than %d bytes", largest)
	}
	return nil
}

// Job is what the store sends to mezzo-fetch, as JSON, to have an image pulled. mezzo-fetch answers with Updates.
type Job struct {
	Folder  string // the store's
	Staging string // the pull's own folder, from NewStaging
	Boot    string // the machine's boot ID
	Name    string
	Digest  string // if set, only the description of the image with this digest is fetched
	Sources Sources
	Memory  memory.Limit
	// Pin, ByDigest and LookUp are as in Request.
	Pin              string
	ByDigest, LookUp bool
	// Appc describes an appc image further; nil for others.
	Appc *Appc
	// DockerConfig are the task's own credentials, in the format of Docker's config.json. If it's empty, those in Sources are used.
	// See also At.
	DockerConfig string
	// Logins are the answers of the agent's credential helpers, by the registry's canonical name.
	Logins map[string]Login
	// Environment is added to the process's own.
	Environment map[string]string
}

// Appc says which of the appc images with a name is wanted.
type Appc struct {
	// ID is sha512- and the digest of its archive in hexadecimal digits, or empty.
	ID string
	// Labels has values for AppcLabels.
	Labels map[string]string
}

// AppcLabel is a label that distinguishes appc images with the same name.
type AppcLabel struct{ Name, Default string }

// AppcLabels returns the labels that make up an image's address, in order. All others are ignored.
func AppcLabels() []AppcLabel {
	return []AppcLabel{{"version", "latest"}, {"os", runtime.GOOS}, {"arch", runtime.GOARCH}}
}

// Sources says where images come from, and how large they may be.
type Sources struct {
	// Registry is the host of images whose names have none, or the absolute path of a folder with archives and OCI layouts. By
	// default it's Docker Hub.
	Registry string
	// OSVersion is that of this machine, such as 10.0.20348. It chooses among the images for several builds of Windows.
	OSVersion string
	// Mirrors are asked first, by the registry that they mirror.
	Mirrors map[string]string
	// Insecure, CertsDir and Redirects are those of endpoint.Settings.
	Insecure  []string
	CertsDir  string
	Redirects map[string][]string
	// ClusterCAFile has the CA of the job schedulers' certificates. It may be empty.
	ClusterCAFile string
	// Isolated keeps pulls away from teams' forwarded ports, and a registry from sending them to other ports of loopback.
	Isolated bool
	// Attempts is how often in a row a download may fail. 0 means DefaultAttempts.
	Attempts int
	// FirstPause follows the first failure, and doubles with each further one. 0 means a second.
	FirstPause time.Duration
	// AppcPrefix is what the addresses of appc images begin with, before their names.
	AppcPrefix string
	// DockerConfig has the agent's credentials, in the format of Docker's config.json.
	DockerConfig string
	// StallTimeout is how long a registry may send nothing.
	StallTimeout time.Duration
	// MaxBytes and MaxFiles limit what one pull may add to the disk.
	MaxBytes, MaxFiles int64
}

// DefaultAttempts makes a pull outlast half a minute of trouble.
const DefaultAttempts = 6

// Endpoints returns the rules for connections to registries.
func (s Sources) Endpoints() endpoint.Settings {
	shared := append(slices.Collect(maps.Values(s.Mirrors)), s.Registry)
	return endpoint.Settings{Insecure: s.Insecure, CertsDir: s.CertsDir, Redirects: s.Redirects, Isolated: s.Isolated, Shared: shared}
}

// Update is a message from mezzo-fetch. The last one has an Image or an Error.
type Update struct {
	Progress string `json:"progress,omitempty"`
	Image    *Image `json:"image,omitempty"`
	Error    string `json:"error,omitempty"`
	DiskFull bool   `json:"disk_full,omitempty"` // that is the cause of Error
}

// Layer describes a layer in the store. It's in the file layer.json beside the layer's content.
type Layer struct {
	Digest string `json:"digest"` // of the unpacked archive
	Boot   string `json:"boot"`   // the boot during which it was written
}

// The store's folders, and the names in a layer's.
const (
	layersFolder     = "layers"
	stagingFolder    = "staging"
	imagesFolder     = "images"
	containersFolder = "containers"
	removedFolder    = "removed"
	originPrefix     = "from-"

	Content     = "fs"
	Description = "layer.json"
	// Archive is all of the Content on Windows.
	Archive = "layer.tar"
)

// LayerFolder returns the folder of a layer. It exists only if the layer is complete.
func LayerFolder(store, digest string) string {
	return filepath.Join(store, layersFolder, shortName(digest))
}

// OriginFile returns the file that says that a layer can be downloaded from a place, where it has the digest blob. Places are
// registries, repositories in them, and folders.
func OriginFile(layer, place, blob string) string {
	return filepath.Join(layer, originPrefix+shortName(place+" "+blob))
}

// TrimOrigins removes a layer's oldest origin files if it has too many. At worst, the layer is then downloaded again.
func TrimOrigins(layer string) error {
	const most = 32
	entries, err := os.ReadDir(layer)
	if err != nil || len(entries) <= most {
		return err
	}
	var origins []os.FileInfo
	for _, e := range entries {
		if info, err := e.Info(); err == nil && strings.HasPrefix(e.Name(), originPrefix) { // another pull may have removed it
			origins = append(origins, info)
		}
	}
	slices.SortFunc(origins, func(a, b os.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	for _, old := range origins[min(most, len(origins)):] {
		_ = os.Remove(filepath.Join(layer, old.Name())) // the next pull tries again
	}
	return nil
}

// NewStaging makes a folder in which one pull unpacks its layers. The store removes it once nobody has it locked.
func NewStaging(store string) (folder string, lock *os.File, err error) {
	for {
		folder = StagingFolder(store, rand.Text(), "")
		if err := os.Mkdir(folder, 0o700); err != nil {
			return "", nil, err
		}
		if lock, err = Lock(folder, false); !errors.Is(err, fs.ErrNotExist) { // retry if the store has just removed it
			return folder, lock, err
		}
	}
}

// StagingFolder returns the folder that a pull locks while it fetches a layer from a registry, archive or folder.
func StagingFolder(store, origin, digest string) string {
	return filepath.Join(store, stagingFolder, shortName(origin+" "+digest))
}

// shortName keeps paths short, so that the layers of most images fit into one page of mount options.
func shortName(digest string) string {
	const length = 16
	sum := sha256.Sum256([]byte(digest))
	return hex.EncodeToString(sum[:length])
}
