// Package artifact reads and writes published plugins. A version consists of a statement (a JSON manifest), its minisign signature,
// and a program per platform. These files are stored in a folder named after the version, or as the layers of an OCI tag.
//
// Only the statement is signed. It has the plugin's name, version and checksums, so the signature can't be reused for another plugin
// or version. Downloads go through mezzo-fetch, and aren't trusted. This package may import minisign and the plugin protocol.
package artifact

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"aead.dev/minisign"
)

// The files of a version, besides its programs.
const (
	StatementFile = "plugin.json"
	SignatureFile = StatementFile + ".minisig"
)

// Any is the platform name for a program that runs everywhere, such as a script. Other platform names look like linux/amd64.
const Any = "any"

// Format is the value of Statement.Format. It ensures that no other file signed by the vendor can pass as a statement.
const Format = "mezzo-plugin/1"

// Statement is what a vendor signs. Readers ignore fields that they don't know.
type Statement struct {
	Format  string   `json:"format"`
	Kinds   []string `json:"kinds"`
	Name    string   `json:"name"`
	Version string   `json:"version"`
	// Platforms has the SHA-256 of each platform's program.
	Platforms    map[string]string `json:"platforms"`
	Doc          string            `json:"doc,omitempty"`
	Services     []string          `json:"services"`
	Capabilities []string          `json:"capabilities,omitempty"`
	// Schema describes the plugin's config block, in the same format as the lock file uses.
	Schema json.RawMessage `json:"schema"`
}

// These patterns don't limit the length, because a repetition such as {1,128} takes a kilobyte of memory per repeat when compiled.
var (
	versionPattern  = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9.+-]*$`)
	platformPattern = regexp.MustCompile(`^(any|[a-z0-9]+/[a-z0-9]+)$`)
)

// CheckVersion returns an error unless the version can be used as a folder name and in a registry tag.
func CheckVersion(version string) error {
	if len(version) > 128 || !versionPattern.MatchString(version) {
		return fmt.Errorf(`%.140q is not an exact version such as "1.2.0", with at most 128 letters, digits, ".", "+" and "-"`, version)
	}
	return nil
}

// CheckPlatforms requires at least one platform. Each must have a valid name and a SHA-256 in lowercase hex.
func CheckPlatforms(platforms map[string]string) error {
	if len(platforms) == 0 {
		return errors.New("it has no platforms")
	}
	for platform, sum := range platforms {
		if !platformPattern.MatchString(platform) {
			return fmt.Errorf("%.40q is not a platform such as linux/amd64", platform)
		}
		if len(sum) != 64 || strings.Trim(sum, "0123456789abcdef") != "" {
			return fmt.Errorf("the checksum for %s doesn't have 64 hexadecimal digits", platform)
		}
	}
	return nil
}

// ProgramFile returns the file name of the plugin's executable for a platform, such as "linux-amd64".
func ProgramFile(platform string) string {
	if strings.HasPrefix(platform, "windows/") {
		platform += ".exe"
	}
	return strings.ReplaceAll(platform, "/", "-")
}

// ParseKey parses a public key. The text can be a whole minisign .pub file, or only its second line.
func ParseKey(text string) (key minisign.PublicKey, err error) {
	if key.UnmarshalText([]byte(strings.TrimSpace(text))) != nil { // never quote text in the error: it may be the secret key
		return key, errors.New(`a trusted key must be a public key of minisign: the line that begins with "RW" in the vendor's .pub file`)
	}
	return key, nil
}

// signed holds a statement's stored text and its signature.
type signed struct{ text, signature []byte }

// verify returns an error unless one of the keys has signed the statement.
func (s signed) verify(keys []string) error {
	var signature minisign.Signature
	if err := signature.UnmarshalText(s.signature); err != nil {
		return fmt.Errorf("wrong signature: %s is not in minisign's format", SignatureFile)
	}
	failure := fmt.Errorf("wrong signature: it's signed with the key %016X, which isn't in trusted_keys", signature.KeyID)
	for _, text := range keys {
		key, err := ParseKey(text)
		switch {
		case err != nil:
			return err
		case minisign.Verify(key, s.text, s.signature):
			return nil
		case key.ID() == signature.KeyID:
			failure = fmt.Errorf("wrong signature: %s isn't what the key %016X has signed", StatementFile, key.ID())
		}
	}
	return failure
}

// parse decodes the statement, and checks that it's for the given version. It doesn't verify the signature.
func (s signed) parse(version string) (*Statement, error) {
	var st Statement
	if err := json.Unmarshal(s.text, &st); err != nil {
		return nil, fmt.Errorf("read %s: %w", StatementFile, err)
	}
	if st.Format != Format {
		return nil, fmt.Errorf("%s has the format %.40q, but this release needs %q", StatementFile, st.Format, Format)
	}
	if st.Version != version {
		return nil, fmt.Errorf("the tag has moved: it has version %.140q", st.Version)
	}
	return &st, CheckPlatforms(st.Platforms)
}

// Choose picks the platform to use for a machine. It prefers an exact match, and falls back to Any.
func (st *Statement) Choose(machine string) (string, error) {
	for _, platform := range []string{machine, Any} {
		if _, ok := st.Platforms[platform]; ok {
			return platform, nil
		}
	}
	return "", fmt.Errorf("there is no build for %s, only for %s", machine, strings.Join(slices.Sorted(maps.Keys(st.Platforms)), ", "))
}
