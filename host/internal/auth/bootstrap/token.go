package bootstrap

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
)

// The sizes of a token's parts, in bytes.
const (
	idSize       = 6
	secretSize   = 16
	hashSize     = 32
	checksumSize = 4
)

const hashPrefix = "sha256:"

// Token lets machines join a cluster.
type Token struct {
	// ID names the token in lists and logs. It's not secret.
	ID   string
	Role join.Role
	// Masters are the addresses that the masters had when the token was made.
	Masters []string
	// Fingerprint is the fingerprint of the cluster's CA.
	Fingerprint string
	// Expires is zero after ParseToken, because the token's text doesn't include the expiry. Only the masters know it.
	Expires time.Time

	secret []byte
}

// String returns the token as mezzo-ROLE.ID.DATA, including the secret. The data ends with a checksum, so a truncated
// or mistyped token is caught before any request is sent.
func (t *Token) String() string {
	head := fmt.Sprintf("mezzo-%s.%s.", t.Role, t.ID)
	hash, _ := hex.DecodeString(strings.TrimPrefix(t.Fingerprint, hashPrefix)) // on error, the token won't parse
	data := slices.Concat(t.secret, hash, []byte(strings.Join(t.Masters, ",")))
	return head + base64.RawURLEncoding.EncodeToString(append(data, checksum(head, data)...))
}

func checksum(head string, data []byte) []byte {
	return binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(append([]byte(head), data...)))
}

var tokenFormat = regexp.MustCompile(`^(mezzo-(agent|master)\.([0-9a-f]{12})\.)([\w-]+)$`)

// ParseToken parses a token, ignoring all white space. Errors never quote the input.
func ParseToken(text string) (*Token, error) {
	text = strings.Join(strings.Fields(text), "")
	if strings.HasPrefix(text, "mezzo1.") {
		return nil, errors.New("this token is from `mezzo tls token`, and belongs in an agent's join_token_file: create one with `mezzo cluster token`")
	}
	damaged := errors.New("the token is incomplete or damaged: copy the whole line that `mezzo cluster token` prints")
	parts := tokenFormat.FindStringSubmatch(text)
	if parts == nil {
		return nil, damaged
	}
	data, err := base64.RawURLEncoding.Strict().DecodeString(parts[4])
	end := len(data) - checksumSize
	if err != nil || end <= secretSize+hashSize || !slices.Equal(data[end:], checksum(parts[1], data[:end])) {
		return nil, damaged
	}
	secret, hash, masters := data[:secretSize], data[secretSize:][:hashSize], data[secretSize+hashSize:end]
	return &Token{
		ID: parts[3], Role: join.Role(parts[2]), secret: secret,
		Fingerprint: hashPrefix + hex.EncodeToString(hash), Masters: strings.Split(string(masters), ","),
	}, nil
}
