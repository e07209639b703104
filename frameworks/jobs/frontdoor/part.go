package frontdoor

import (
	"cmp"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// HAProxy needs a file per certificate, but the scheduler can only replace files in a running container, not add new
// ones. So the scheduler packs everything into a fixed number of files, called parts, which run.sh unpacks. An entry
// usually stays in the same part, so most changes resend only one part.

// entry has the lines that a job or a certificate adds to HAProxy's files. It doesn't depend on other entries.
type entry struct {
	team string
	// key is unique. Its hash determines which of the packed files (parts) the entry goes into.
	key string
	// An entry belongs to either a job or a certificate. certifies lists the certificate's hosts.
	job       jobID
	certifies []string

	file string // the file that the last line was added to
	text strings.Builder
}

// add appends lines for a file to the entry. It indents each line, so that none can be mistaken for an "@file" header.
func (e *entry) add(file, lines string) {
	if e.text.Len() > job.MaxDoorPart { // pack leaves the whole entry out, so more would only take memory
		return
	}
	if file != e.file {
		e.file = file
		e.text.WriteString("@" + file + "\n")
	}
	for line := range strings.Lines(lines) {
		e.text.WriteString(" " + strings.TrimSuffix(line, "\n") + "\n")
	}
}

// pack distributes entries over a fixed number of files (parts), and also returns the entries that don't fit. Teams with
// the least data go first, so a team that uses up all the space loses only its own routes.
func pack(entries []*entry) (parts []string, left []*entry) {
	sizes := map[string]int{}
	for _, e := range entries {
		sizes[e.team] += e.text.Len()
	}
	slices.SortFunc(entries, func(a, b *entry) int {
		return cmp.Or(cmp.Compare(sizes[a.team], sizes[b.team]), cmp.Compare(a.team, b.team), cmp.Compare(a.key, b.key))
	})
	var members [job.DoorParts][]*entry
	var used [job.DoorParts]int
	for _, e := range entries {
		n := e.findPart(used[:])
		if n < 0 {
			left = append(left, e)
			continue
		}
		members[n] = append(members[n], e)
		used[n] += e.text.Len()
	}
	for _, all := range members {
		parts = append(parts, join(all))
	}
	return parts, left
}

// findPart returns the part that the entry's key hashes to, or else the next part with room. It returns -1 if all parts are full.
func (e *entry) findPart(used []int) int {
	own := int(crc32.ChecksumIEEE([]byte(e.key)) % job.DoorParts)
	for offset := range len(used) {
		if n := (own + offset) % len(used); used[n]+e.text.Len() <= job.MaxDoorPart {
			return n
		}
	}
	return -1
}

// join concatenates entries in key order, so that a part's text doesn't depend on the order of the teams.
func join(entries []*entry) string {
	slices.SortFunc(entries, func(a, b *entry) int { return cmp.Compare(a.key, b.key) })
	var part strings.Builder
	for _, e := range entries {
		part.WriteString(e.text.String())
	}
	return part.String()
}
