//go:build linux || windows

package pull

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/platforms"
	v1 "github.com/google/go-containerregistry/pkg/v1"
)

func (p *puller) machine() platforms.Platform {
	machine := platforms.DefaultSpec()
	if machine.OS == "windows" {
		machine.OSVersion = cmp.Or(p.job.Sources.OSVersion, machine.OSVersion)
	}
	return machine
}

// inIndex searches an index for the image that suits a machine. If a tag is given, it skips images that have a different tag.
// It also describes the outermost index that stands for the image. With a tag, that can't be the given one, which has other tags, too.
func inIndex(index v1.ImageIndex, tag string, machine platforms.Platform) (_ v1.Image, outer indexDigests, _ error) {
	const tagAnnotation, deepest = "org.opencontainers.image.ref.name", 4
	for range deepest {
		manifest, err := index.IndexManifest()
		if err == nil && tag == "" && outer.digest == "" {
			outer, err = digestsOf(index)
		}
		if err != nil {
			return nil, outer, err
		}
		only := len(manifest.Manifests) == 1
		match := choose(machine, slices.DeleteFunc(slices.Clone(manifest.Manifests), func(d v1.Descriptor) bool {
			tagged := d.Annotations[tagAnnotation]
			return tag != "" && tagged != tag && (tagged != "" || !only)
		}))
		switch {
		case match == nil && tag != "":
			return nil, outer, fmt.Errorf("it has no image with the tag %q for %s", tag, platforms.Format(machine))
		case match == nil:
			return nil, outer, fmt.Errorf("it has no image for %s", platforms.Format(machine))
		case !match.MediaType.IsIndex():
			chosen, err := index.Image(match.Digest)
			return chosen, outer, err
		}
		if index, err = index.ImageIndex(match.Digest); err != nil {
			return nil, outer, err
		}
		tag = ""
	}
	return nil, outer, errors.New("its indexes are nested too deeply")
}

// choose returns the index entry that best suits a machine, or nil. It prefers entries that containerd would run, but falls back to others
// with the same OS and architecture. They may still work: the CPU may support a newer variant, and Hyper-V can run other Windows builds.
func choose(machine platforms.Platform, entries []v1.Descriptor) *v1.Descriptor {
	runs := platforms.Only(machine)
	var best, unlabeled *v1.Descriptor
	for i, d := range entries {
		switch {
		case d.Platform == nil:
			unlabeled = cmp.Or(unlabeled, &entries[i])
		case !sameArchitecture(machine, d.Platform):
		case best == nil || better(runs, machine, spec(d.Platform), spec(best.Platform)):
			best = &entries[i]
		}
	}
	return cmp.Or(best, unlabeled)
}

// better reports whether platform a suits the machine better than platform b. On Windows, it prefers the newest build
// that isn't newer than the machine's.
func better(runs platforms.MatchComparer, machine, a, b platforms.Platform) bool {
	if runs.Less(a, b) || runs.Less(b, a) || machine.OS != "windows" {
		return runs.Less(a, b)
	}
	own, ofA, ofB := windowsBuild(machine), windowsBuild(a), windowsBuild(b)
	return ofA <= own && (ofA > ofB || ofB > own)
}

func windowsBuild(p platforms.Platform) (build int) {
	_, _ = fmt.Sscanf(p.OSVersion, "%d.%d.%d", new(int), new(int), &build)
	return build
}

// sameArchitecture reports whether an image is for a machine's system and architecture. It accepts aliases, such as x86_64 for amd64.
func sameArchitecture(machine platforms.Platform, image *v1.Platform) bool {
	normal := platforms.Normalize(spec(image))
	return image.OS != "" && normal.OS == machine.OS && normal.Architecture == machine.Architecture
}

func spec(p *v1.Platform) platforms.Platform {
	return platforms.Platform{OS: p.OS, Architecture: p.Architecture, Variant: p.Variant, OSVersion: p.OSVersion, OSFeatures: p.OSFeatures}
}
