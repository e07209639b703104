package scheduler

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

var errNoDigests = errors.New("the agent or its volume plugin is too old to compare volumes; upgrade it")

// digest returns a text that is equal for two volumes only if their files are. The agent reads the whole volume for it.
func (a volumeAgent) digest(ctx context.Context, name, id string) (string, error) {
	var answer struct {
		Digest string `json:"digest"`
	}
	err := a.call(ctx, http.MethodGet, a.path("digest", name, "id", id), &answer)
	if leader.IsStatus(err, http.StatusNotImplemented) || err != nil && err.Error() == tooOld {
		return "", errNoDigests
	}
	return answer.Digest, err
}

// checkDigests returns an error if digest wouldn't work. The caller must pass a name that no volume has.
func (a volumeAgent) checkDigests(ctx context.Context, name string) error {
	if _, err := a.digest(ctx, name, ""); !isMissing(err) {
		return err
	}
	return nil
}

// parseDigest splits a digest of the form FORMAT;ASPECT=VALUE;ASPECT=VALUE...
func parseDigest(digest string) (format string, aspects []string, values map[string]string) {
	parts := strings.Split(digest, ";")
	values = map[string]string{}
	for _, part := range parts[1:] {
		aspect, value, _ := strings.Cut(part, "=")
		values[aspect] = value
		if aspect != "files" && aspect != "bytes" && aspect != "highest-id" {
			aspects = append(aspects, aspect)
		}
	}
	return parts[0], aspects, values
}

// differingAspects returns the aspects, such as "modes", in which two digests differ. It leaves out the counts of files and bytes.
func differingAspects(want, got string) (differing []string) {
	_, aspects, wanted := parseDigest(want)
	_, _, found := parseDigest(got)
	for _, aspect := range aspects {
		if wanted[aspect] != found[aspect] {
			differing = append(differing, aspect)
		}
	}
	return differing
}

// compareDigests returns an error that says how a copy differs from its source, or nil if the digests are equal.
func compareDigests(want, got string) error {
	wantedFormat, _, wanted := parseDigest(want)
	foundFormat, _, found := parseDigest(got)
	switch {
	case want == "" || wantedFormat != foundFormat:
		return fmt.Errorf("digests of the formats %.20q and %.20q can't be compared", wantedFormat, foundFormat)
	case want == got:
		return nil
	case wanted["files"] != found["files"] || wanted["bytes"] != found["bytes"]:
		return fmt.Errorf("it has %.20s files with %.20s bytes, not %.20s with %.20s",
			found["files"], found["bytes"], wanted["files"], wanted["bytes"])
	}
	return fmt.Errorf("its %.200s differ", strings.Join(differingAspects(want, got), " and "))
}
