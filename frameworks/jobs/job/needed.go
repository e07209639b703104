package job

import (
	"slices"
	"time"
)

// Former is an image's manifest or an upload that a stored version has used. The schedulers drop it if the team needs
// the room, unless a needed version or a tag refers to it, too.
type Former struct {
	Digest string
	// Replaced is the time of the job's current version. Whoever has asked for the file since then may be about to use it again.
	Replaced time.Time
}

// FormerImages returns the manifests of all stored versions, oldest version first. It may contain duplicates.
func (s *State) FormerImages() []Former { return s.history(imageDigests) }

// ImageHistory returns the digests of FormerImages.
func (s *State) ImageHistory() (digests []string) {
	for _, former := range s.FormerImages() {
		digests = append(digests, former.Digest)
	}
	return digests
}

// FormerUploads is like FormerImages, but for uploads.
func (s *State) FormerUploads() []Former { return s.history(uploadDigests) }

func (s *State) history(digestsOf func([]*Version) []string) (all []Former) {
	var versions []*Version
	replaced := map[*Version]time.Time{}
	for _, j := range s.Jobs() {
		for _, v := range j.Versions {
			versions, replaced[v] = append(versions, v), j.Current().Time
		}
	}
	slices.SortStableFunc(versions, func(a, b *Version) int { return a.Time.Compare(b.Time) })
	for n, v := range versions {
		for _, digest := range digestsOf(versions[n : n+1]) {
			all = append(all, Former{digest, replaced[v]})
		}
	}
	return all
}

// NeededUploads returns the digests of the uploads that must be kept, because a current, previous or running version uses them.
func (s *State) NeededUploads() map[string]bool {
	needed := map[string]bool{}
	for _, digest := range uploadDigests(s.allNeededVersions()) {
		needed[digest] = true
	}
	return needed
}

// allNeededVersions returns the needed versions of all jobs, and those that wait for their release's turn.
func (s *State) allNeededVersions() []*Version {
	all := s.Releases.waitingVersions()
	for _, j := range s.Jobs() {
		all = append(all, s.neededVersions(j)...)
	}
	return all
}

func uploadDigests(versions []*Version) (digests []string) {
	for _, v := range versions {
		for _, u := range v.Spec.Task.AllUploads() {
			digests = append(digests, u.Digest)
		}
	}
	return digests
}
