package jobproto

import "regexp"

const (
	// ImageDigestLabel is a task label. If its value is a digest, the task runs only that image, or fails. With any value, the task's
	// statuses have a label with the same key, whose value is the digest of its image. For an image for several platforms, that is the
	// digest of the index.
	ImageDigestLabel = "mezzo.image_digest"
	// ReportDigest is the value of ImageDigestLabel that asks for nothing but the report.
	ReportDigest = "report"
	// LookUpDigest is the value of ImageDigestLabel with which a pull-only task asks the registry, and downloads no layers.
	LookUpDigest = "look-up"

	// ByDigestLabel repeats the digest of ImageDigestLabel. It lets the agent pull that digest after the tag has moved on. The agent
	// can't tell whether the tag has ever meant that image, so the master removes the label unless it trusts a job scheduler to know,
	// or the policies allow the image NAME@DIGEST.
	ByDigestLabel = "mezzo.image_by_digest"
)

var digestShape = regexp.MustCompile(`^sha256:[0-9a-f]{64}$`)

// IsDigest reports whether a text is the digest of an image.
func IsDigest(text string) bool { return digestShape.MatchString(text) }
