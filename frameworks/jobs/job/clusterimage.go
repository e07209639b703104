package job

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/container/clusterimage"
	"github.com/mezzo-cluster/mezzo/internal/encoding/lazyregexp"
)

// ImageHost is the registry host name for images that the schedulers store. It's never looked up in DNS.
const ImageHost = clusterimage.Host

const (
	// tagNote prefixes the notes that map NAME:TAG to a digest. Tags are stored as notes because older releases preserve unknown notes.
	tagNote      = "image:"
	maxImageName = 512
)

var imageName = lazyregexp.New(`^([a-z0-9]+(?:(?:[./]|__?|-+)[a-z0-9]+)*)(?::(\w[\w.-]{0,127}))?(?:@(sha256:[0-9a-f]{64}))?$`)

// ClusterImage names an image that the schedulers store. Digest is the manifest's digest, and takes precedence over Tag.
type ClusterImage struct{ Team, Name, Tag, Digest string }

// IsClusterImage reports whether the name of an image begins with ImageHost.
func IsClusterImage(text string) bool { return clusterimage.Is(text) }

// ParseClusterImage parses images.mezzo/TEAM/NAME[:TAG][@DIGEST]. With neither a tag nor a digest, the tag is "latest".
func ParseClusterImage(text string) (ClusterImage, error) {
	team, name, _ := strings.Cut(strings.TrimPrefix(text, ImageHost+"/"), "/")
	if !IsClusterImage(text) || len(text) > maxImageName || !imageName().MatchString(name) {
		return ClusterImage{}, fmt.Errorf("%w: image %.200q isn't like %s/TEAM/NAME:TAG, with a NAME in lower case", ErrInvalid, text, ImageHost)
	}
	parts := imageName().FindStringSubmatch(name)
	image := ClusterImage{Team: team, Name: parts[1], Tag: parts[2], Digest: parts[3]}
	if image.Digest == "" {
		image.Tag = cmp.Or(image.Tag, "latest")
	}
	return image, nil
}

// String returns the image's full name, as it appears in a task.
func (i ClusterImage) String() string {
	text := ImageHost + "/" + i.Team + "/" + i.Name
	if i.Tag != "" {
		text += ":" + i.Tag
	}
	if i.Digest != "" {
		text += "@" + i.Digest
	}
	return text
}

// TagNote returns the key in State.Notes under which the digest for the image's tag is stored.
func (i ClusterImage) TagNote() string { return tagNote + i.Name + ":" + i.Tag }

// ClusterImages returns pointers to all Image fields that refer to ImageHost. It looks at the task, its containers and their backups.
func (t *Task) ClusterImages() (all []*string) {
	if IsClusterImage(t.Image) {
		all = append(all, &t.Image)
	}
	for _, b := range t.Backups() {
		if IsClusterImage(b.Image) {
			all = append(all, &b.Image)
		}
	}
	for n := range t.Containers {
		all = append(all, t.Containers[n].Task.ClusterImages()...)
	}
	return all
}

// ImageTags returns the digests of the team's tags, by NAME:TAG.
func (s *State) ImageTags() map[string]string {
	tags := map[string]string{}
	for note, digest := range s.Notes {
		if name, isTag := strings.CutPrefix(note, tagNote); isTag {
			tags[name] = digest
		}
	}
	return tags
}

// UsedImages returns the digests of the manifests that must be kept, because a tag or a needed job version refers to them.
func (s *State) UsedImages() map[string]bool {
	used := map[string]bool{}
	for _, digest := range s.ImageTags() {
		used[digest] = true
	}
	for _, digest := range imageDigests(s.allNeededVersions()) {
		used[digest] = true
	}
	return used
}

// neededVersions returns the versions that are running or may start, and the versions that a default rollback would return to.
func (s *State) neededVersions(j *Job) []*Version {
	numbers := []int{j.Current().Number, j.Current().Number - 1, j.Current().Previous, j.Stable, j.LastRun().Version}
	if stable := j.Version(j.Stable); stable != nil {
		numbers = append(numbers, stable.Previous) // if the update is rolled back to stable, the next rollback goes to this version
	}
	numbers = append(numbers, s.Releases[s.Releases.Owner(j.Name)].essential().Numbers(j.Name)...)
	running := map[int]bool{}
	for i := range s.InstancesFrom(j.Name, 0) {
		running[i.Revision] = running[i.Revision] || i.Phase.Active()
	}
	return slices.DeleteFunc(slices.Clone(j.Versions), func(v *Version) bool {
		return !running[v.Revision] && !slices.Contains(numbers, v.Number)
	})
}

func imageDigests(versions []*Version) (digests []string) {
	for _, v := range versions {
		for _, name := range v.Spec.Task.ClusterImages() {
			if _, digest, _ := strings.Cut(*name, "@"); ValidDigest(digest) {
				digests = append(digests, digest)
			}
		}
	}
	return digests
}

// ImageTag is a name for an image. The image is kept until the tag is removed.
type ImageTag struct {
	// Name is NAME:TAG, without the host and the team. In a request, the tag is latest by default.
	Name string `json:"name"`
	// Digest is the digest of the image's manifest. A request without a digest removes the tag.
	Digest string `json:"digest,omitempty"`
	// Size is the size of the image's compressed layers in bytes, including layers shared with other images. It's set only in lists.
	Size int64 `json:"size,omitempty"`
}

// Images describes the images that the schedulers keep for a team.
type Images struct {
	// Team is the team's name, which is a part of its images' names.
	Team string `json:"team"`
	// Tags is sorted by name. Untagged images that jobs use aren't listed.
	Tags []ImageTag `json:"tags"`
	// Quota is the limit on the total size of the team's images, and Used is their current size. Both are in bytes.
	Quota int64 `json:"quota"`
	Used  int64 `json:"used"`
}
