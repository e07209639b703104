package job

import (
	"crypto/sha256"
	"fmt"
	"path"
	"path/filepath"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/encoding/lazyregexp"
)

// Upload is a folder or file of the user's machine that is sent with the job.
type Upload struct {
	// Source is the folder or file, relative to the job file.
	Source string `json:"source" hcl:"source,label"`
	// Path is where the upload appears in the container, such as "/app". A relative path is a folder in the sandbox. By
	// default, the files go into the sandbox itself, and the task starts there regardless of its image's WORKDIR.
	Path string `json:"path,omitempty" hcl:"path,optional"`
	// ReadOnly keeps the task from changing the files at an absolute `path`. Otherwise, each instance can change its own copy.
	ReadOnly bool `json:"read_only,omitempty" hcl:"read_only,optional"`
	// All also sends .git, and the files that .gitignore lists.
	All bool `json:"all,omitempty" hcl:"all,optional"`
	// Sync makes `mezzo job run` also send later changes, if the upload fills a volume. The instances are replaced when
	// changes are sent. The volume is updated file by file, and keeps what only its tasks have changed.
	Sync bool `json:"sync,omitempty" hcl:"sync,optional"`
	// Owner is the UID:GID of the files uploaded to a volume. It applies only if the task runs as root; otherwise, the
	// task's user owns them.
	Owner Owner `json:"owner,omitempty" hcl:"owner,optional"`
	// Digest identifies the content, as in "sha256:9f86...". `mezzo job run` computes it. If you set it, the source isn't read, and the
	// scheduler must have that content already.
	Digest string `json:"digest,omitempty" hcl:"digest,optional"`
	// File is the file's name, if the source is a single file. It's computed along with `digest`.
	File string `json:"file,omitempty" hcl:"file,optional"`
	// Omit is a file that the CLI skips when it packs the folder. The scheduler never gets this field.
	Omit string `json:"-"`
}

var digest = lazyregexp.New(`^sha256:[0-9a-f]{64}$`)

// ValidDigest reports whether s can be an Upload's Digest.
func ValidDigest(s string) bool { return digest().MatchString(s) }

// checkUploads validates a task's uploads. A digest is optional, because the CLI normalizes a job before it packs the folders.
func (t *Task) checkUploads(p *problems) {
	p.between("the number of uploads", len(t.Uploads), 0, maxBlocks)
	runsNothing := t.Command+t.Image == "" && len(t.Args) == 0
	p.require(len(t.Uploads) == 0 || len(t.Containers) == 0 || !runsNothing, "in a pod, only the containers have uploads")
	paths := map[string]bool{}
	for _, u := range t.Uploads {
		p.require(u.Source != "", `an upload needs a folder or a file, as in: upload "." {}`)
		p.require(u.Digest == "" || ValidDigest(u.Digest), `upload %.60q: a digest is "sha256:" and 64 hexadecimal digits`, u.Source)
		p.require(u.File == "" || filepath.IsLocal(u.File) && !strings.ContainsAny(u.File, "/\x00"),
			"upload %.60q: file must be a name without a folder", u.Source)
		p.require(!u.ReadOnly || path.IsAbs(u.Path), "upload %.60q: read_only needs an absolute path", u.Source)
		p.require(!u.Sync && u.Owner == "" || t.FilledBy(u) != nil, "upload %.60q: sync and owner need a named volume at its path", u.Source)
		u.Owner.check(p, t, u.Path)
		if u.Path == "" {
			continue
		}
		clean := path.Clean(u.Path)
		p.require((path.IsAbs(clean) || filepath.IsLocal(clean)) && clean != "/" && clean != ".",
			`upload %.60q: path must be an absolute path, such as "/app", or one in the sandbox, such as "data"`, u.Source)
		p.require(!paths[clean], "two uploads have the path %.60q", clean)
		paths[clean] = true
	}
}

// Folder returns where the upload is unpacked, relative to the sandbox. It's empty for the sandbox itself.
func (u Upload) Folder() string {
	if u.Path == "" {
		return ""
	}
	if !path.IsAbs(u.Path) {
		return path.Clean(u.Path)
	}
	return fmt.Sprintf(".uploads/%.6x", sha256.Sum256([]byte(path.Clean(u.Path))))
}

// FilledBy returns the named volume that u fills, which is the one mounted at u's path. It returns nil if there is none.
func (t *Task) FilledBy(u Upload) *Volume {
	for n, v := range t.Volumes {
		if v.Name != "" && v.Path == u.Path {
			return &t.Volumes[n]
		}
	}
	return nil
}

// AllUploads returns the uploads of the task and its containers.
func (t *Task) AllUploads() (all []*Upload) {
	for n := range t.Uploads {
		all = append(all, &t.Uploads[n])
	}
	for n := range t.Containers {
		all = append(all, t.Containers[n].Task.AllUploads()...)
	}
	return all
}

// SyncedUploads returns the digests of the uploads that update volumes.
func (t *Task) SyncedUploads() (digests []string) {
	for _, u := range t.AllUploads() {
		if u.Sync {
			digests = append(digests, u.Digest)
		}
	}
	return digests
}

// UploadKeyNote is the entry in State.Notes that stores the team's UploadKey.
const UploadKeyNote = "upload-key"

// CompromiseNote is the entry in State.Notes that has the time of the last `mezzo cluster rotate --compromised`, in RFC 3339 and UTC.
const CompromiseNote = "compromise"

// UploadKey returns the key that signs the team's upload tokens and HeadTokens, or "" if there's none yet. It never leaves the schedulers.
func (s *State) UploadKey() string { return s.Notes[UploadKeyNote] }

// UploadOffer announces an upload before it's sent.
type UploadOffer struct {
	// Job is a job that uses the upload or image. The policies use this job to authorize the offer. It's optional for an image.
	Job Spec `json:"job,omitzero"`
	// Image is set if the upload is an image's manifest, config or layer. It holds the image's name, without the host and the team.
	Image string `json:"image,omitempty"`
	// Size is the size of the archive, in bytes.
	Size int64 `json:"size"`
}

// UploadReceipt is the answer to an offer or an upload.
type UploadReceipt struct {
	// Stored is set if a majority of the schedulers has the upload. Otherwise, the client must send the upload.
	Stored bool `json:"stored"`
	// Copying is set instead of Stored while the schedulers are still replicating an image's blob. Repeat the offer to keep waiting.
	Copying bool `json:"copying,omitempty"`
}

// UploadLimits holds a team's upload limits and usage, in bytes.
type UploadLimits struct {
	// MaxSize is the limit for one upload. Quota is the limit for all of the team's uploads together.
	MaxSize int64 `json:"max_size"`
	Quota   int64 `json:"quota"`
	// Used is how much of the quota is taken.
	Used int64 `json:"used"`
}

// MiB formats a size.
func MiB(size int64) string {
	return strings.TrimSuffix(fmt.Sprintf("%.1f", float64(size)/(1<<20)), ".0") + " MiB"
}
