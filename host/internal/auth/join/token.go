package join

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// maxToken is the maximum length of a token. It's half of maxMessage, so that a request has room for a certificate, too.
const maxToken = maxMessage / 2

// Token lets any number of agents join until it expires.
type Token struct {
	// Text is the secret that agents need: mezzo1.ID.EXPIRY.CAS.SIGNATURE.
	Text string `json:"token"`
	// ID names the token in logs and for revoking it. It's not secret.
	ID      string    `json:"id"`
	Expires time.Time `json:"expires"`

	cas []*x509.Certificate
}

var tokenFormat = regexp.MustCompile(`^mezzo1\.([0-9a-f]{12})\.([0-9]{1,12})\.([\w-]+)\.[0-9a-f]{64}$`)

// parseToken parses a token without checking its signature. It ignores white space, such as line breaks.
func parseToken(text string) (*Token, error) {
	text = strings.Join(strings.Fields(text), "")
	damaged := errors.New("the join token is incomplete or damaged: copy the whole line that `mezzo tls token` prints")
	parts := tokenFormat.FindStringSubmatch(text)
	if parts == nil || len(text) > maxToken {
		return nil, damaged
	}
	seconds, _ := strconv.ParseInt(parts[2], 10, 64) // the format allows only numbers that fit
	der, err := base64.RawURLEncoding.DecodeString(parts[3])
	if err != nil {
		return nil, damaged
	}
	cas, err := x509.ParseCertificates(der)
	if err != nil {
		return nil, damaged
	}
	return &Token{Text: text, ID: parts[1], Expires: time.Unix(seconds, 0).UTC(), cas: cas}, nil
}

func sign(key []byte, unsigned string) string {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(unsigned))
	return fmt.Sprintf("%s.%x", unsigned, mac.Sum(nil))
}

func (t *Token) signedWith(key []byte) bool {
	return hmac.Equal([]byte(t.Text), []byte(sign(key, t.Text[:strings.LastIndexByte(t.Text, '.')])))
}

func (t *Token) checkExpiry() error {
	if time.Now().After(t.Expires) {
		return fmt.Errorf("join token %s expired at %s: create another with `mezzo tls token`", t.ID, t.Expires.Format(time.RFC3339))
	}
	return nil
}
